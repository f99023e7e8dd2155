package kafkaclient

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/security"
)

// DefaultBrokers is asked when nobody names a broker: that of `varve dev`.
const DefaultBrokers = "127.0.0.1:9092"

// defaultPort is the port of an address that has none.
const defaultPort = "9092"

// Keys are the short names of settings that -X and the environment take, each with its meaning.
var Keys = map[string]string{
	"brokers":        "addresses of brokers, HOST:PORT[,HOST:PORT...]",
	"admin.url":      "HTTP port of a broker, as https://HOST:9644, for what Kafka's protocol does not have",
	"tls.enabled":    "true: encrypt. The other tls settings imply it",
	"tls.ca":         "PEM file with the authorities that sign the brokers' certificates (default: the system's)",
	"tls.cert":       "PEM file with the client's own certificate",
	"tls.key":        "PEM file with the key of tls.cert",
	"sasl.mechanism": "PLAIN, SCRAM-SHA-256 (the default) or SCRAM-SHA-512",
	"user":           "name to log in with",
	"pass":           "password to log in with",
	"pass.file":      "file whose first line is the password",
}

// EnvName returns the environment variable of one of Keys: tls.ca is VARVE_TLS_CA.
func EnvName(key string) string {
	return "VARVE_" + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
}

// A Source is what a command was told about its connection. The flag --brokers counts before -X, -X
// before the file, and the file before the environment.
type Source struct {
	Brokers string   // of the flag; empty: not given
	X       []string // KEY=VALUE, by the names of Keys
	// File has Kafka's client settings, as a client.properties has them; nil: there is no file. If
	// there is one, the environment does not say how to log in.
	File map[string]string
	// Env looks up a variable, as os.LookupEnv does.
	Env func(name string) (value string, found bool)
	// Profile has the settings of a profile, by the names of Keys. They count after the
	// environment.
	Profile map[string]string
	// OnlyProfile says that the profile was asked for by its name. Then the environment may be
	// about another cluster, and gives nothing but a password that the profile lacks.
	OnlyProfile bool
}

// A Config says where the brokers are, and how to log in there.
type Config struct {
	Brokers []string // HOST:PORT
	// Warning is one line about a setting for TLS or SASL that has no effect; empty: there is none.
	Warning string

	options  []kgo.Opt
	protocol protocol
	set      map[string]string // Kafka's client settings
	adminURL string            // empty: none was given
}

// Read makes a Config of what a command was told. Its errors have nothing of a password.
func (s *Source) Read() (*Config, error) {
	given := map[string]string{}
	for _, text := range s.X {
		key, value, found := strings.Cut(text, "=")
		if _, known := Keys[key]; !known || !found {
			return nil, fmt.Errorf("-X takes KEY=VALUE, and KEY is one of %s",
				strings.Join(slices.Sorted(maps.Keys(Keys)), ", "))
		}
		given[key] = value
	}

	set := trimValues(s.File)

	// The environment and the profile fill in what -X has not said. With a file of settings, only
	// the environment's addresses count, and its brokers only if the file names none.
	brokers := firstGiven(s.Brokers, given["brokers"], set["bootstrap.servers"])
	if s.OnlyProfile {
		fillIn(given, s.Profile)
	}
	fillIn(given, s.environment())
	fillIn(given, s.Profile)
	if err := readPasswordFile(given); err != nil {
		return nil, err
	}
	c := &Config{Brokers: addresses(firstGiven(brokers, given["brokers"], DefaultBrokers))}
	c.adminURL = given["admin.url"]

	// What -X says wins over the file.
	var err error
	if c.protocol, err = translate(given, set); err != nil {
		return nil, err
	}
	c.set = set
	c.Warning = ignoredSetting(s.File, c.protocol)
	c.options, err = c.protocol.options(set)
	return c, err
}

// Login returns the name and the password with which the client logs in. Both are empty if it does
// not.
func (c *Config) Login() (name, password string) {
	if !c.protocol.sasl {
		return "", ""
	}
	options, _ := security.ParseJAAS(c.set["sasl.jaas.config"]) // Read has refused what is wrong
	return options["username"], options["password"]
}

// environment returns the settings of the environment that count.
func (s *Source) environment() map[string]string {
	found := map[string]string{}
	for key := range Keys {
		isLeftOut := s.File != nil && key != "brokers" && key != "admin.url" || s.OnlyProfile && !isPassword(key)
		if value, isSet := s.Env(EnvName(key)); isSet && !isLeftOut {
			found[key] = value
		}
	}
	return found
}

// isPassword returns true for the two ways to give the password.
func isPassword(key string) bool { return key == "pass" || key == "pass.file" }

// fillIn adds to given the settings of more that it lacks. A password that is given in one way is
// not lacking in the other.
func fillIn(given, more map[string]string) {
	hasPassword := given["pass"] != "" || given["pass.file"] != ""
	for key, value := range more {
		if _, isGiven := given[key]; !isGiven && (!hasPassword || !isPassword(key)) {
			given[key] = value
		}
	}
}

// readPasswordFile sets pass to the first line of pass.file, unless pass is given.
func readPasswordFile(given map[string]string) error {
	if given["pass.file"] == "" || given["pass"] != "" {
		return nil
	}
	text, err := os.ReadFile(given["pass.file"])
	if err != nil {
		return fmt.Errorf("pass.file: %w", err)
	}
	line, _, _ := strings.Cut(strings.TrimPrefix(string(text), "\ufeff"), "\n")
	given["pass"] = strings.TrimSuffix(line, "\r")
	return nil
}

// firstGiven returns the first text that is not empty.
func firstGiven(texts ...string) string {
	for _, text := range texts {
		if text != "" {
			return text
		}
	}
	return ""
}

// addresses splits a list of brokers. An address without a port gets Kafka's.
func addresses(list string) []string {
	var found []string
	for address := range strings.SplitSeq(list, ",") {
		address = strings.TrimSpace(address)
		if _, _, err := net.SplitHostPort(address); err != nil && address != "" {
			address = net.JoinHostPort(strings.Trim(address, "[]"), defaultPort)
		}
		if address != "" {
			found = append(found, address)
		}
	}
	return found
}

// translate adds to set, which has Kafka's client settings, what the short names of given say. It
// returns the protocol that results.
func translate(given, set map[string]string) (protocol, error) {
	p, err := parseProtocol(set)
	if err != nil {
		return p, err
	}

	// A file for TLS turns TLS on, unless tls.enabled says otherwise.
	p.tls = p.tls || given["tls.ca"]+given["tls.cert"]+given["tls.key"] != ""
	switch enabled := strings.ToLower(given["tls.enabled"]); enabled {
	case "":
	case "true", "false":
		p.tls = enabled == "true"
	default:
		return p, fmt.Errorf("tls.enabled=%s: take true or false", enabled)
	}

	// A file goes into the settings as its text, and replaces the store that they may name.
	files := map[string]string{"tls.ca": "ssl.truststore.certificates", "tls.cert": "ssl.keystore.certificate.chain",
		"tls.key": "ssl.keystore.key"}
	instead := map[string]string{"tls.ca": "ssl.truststore.location", "tls.cert": "ssl.keystore.location"}
	for key, name := range files {
		if path := given[key]; path != "" && p.tls {
			text, err := os.ReadFile(path)
			if err != nil {
				return p, fmt.Errorf("%s: %w", key, err)
			}
			set[name] = string(text)
			delete(set, instead[key])
		}
	}
	if p.tls && (given["tls.cert"] == "") != (given["tls.key"] == "") {
		return p, errors.New("tls.cert and tls.key belong together: give both")
	}

	p.sasl = translateLogin(given, set) || p.sasl
	return p, nil
}

// translateLogin is translate for the name and password. It returns true if given names a user.
func translateLogin(given, set map[string]string) bool {
	if mechanism := given["sasl.mechanism"]; mechanism != "" {
		set["sasl.mechanism"] = strings.ToUpper(mechanism)
	}
	if given["user"] == "" {
		return false
	}

	if set["sasl.mechanism"] == "" {
		set["sasl.mechanism"] = security.ScramSHA256
	}
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	set["sasl.jaas.config"] = fmt.Sprintf(`login required username="%s" password="%s";`, quote.Replace(given["user"]),
		quote.Replace(given["pass"]))
	return true
}
