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
	"tls.enabled":    "true: encrypt. The other tls settings imply it",
	"tls.ca":         "PEM file with the authorities that sign the brokers' certificates (default: the system's)",
	"tls.cert":       "PEM file with the client's own certificate",
	"tls.key":        "PEM file with the key of tls.cert",
	"sasl.mechanism": "PLAIN, SCRAM-SHA-256 (the default) or SCRAM-SHA-512",
	"user":           "name to log in with",
	"pass":           "password to log in with",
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
}

// A Config says where the brokers are, and how to log in there.
type Config struct {
	Brokers []string // HOST:PORT
	options []kgo.Opt
	secure  bool // encrypts
	login   bool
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

	// The environment comes last: it fills in what -X has not said. With a file of settings, only
	// the environment's brokers count, and only if the file names none.
	brokers := firstGiven(s.Brokers, given["brokers"], s.File["bootstrap.servers"])
	for key := range Keys {
		value, found := s.Env(EnvName(key))
		_, before := given[key]
		if found && !before && (s.File == nil || key == "brokers") {
			given[key] = value
		}
	}
	c := &Config{Brokers: addresses(firstGiven(brokers, given["brokers"], DefaultBrokers))}

	// What -X says wins over the file.
	set := maps.Clone(s.File)
	if set == nil {
		set = map[string]string{}
	}
	if err := translate(given, set); err != nil {
		return nil, err
	}
	var err error
	c.options, err = Options(set)
	protocol := strings.ToUpper(set["security.protocol"])
	c.secure = strings.HasSuffix(protocol, "SSL")
	c.login = strings.HasPrefix(protocol, "SASL_")
	return c, err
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

// translate adds to set, which has Kafka's client settings, what the short names of given say.
func translate(given, set map[string]string) error {
	protocol := strings.ToUpper(set["security.protocol"])

	// A file for TLS turns TLS on, unless tls.enabled says otherwise.
	encrypts := strings.HasSuffix(protocol, "SSL") || given["tls.ca"]+given["tls.cert"]+given["tls.key"] != ""
	switch enabled := strings.ToLower(given["tls.enabled"]); enabled {
	case "":
	case "true", "false":
		encrypts = enabled == "true"
	default:
		return fmt.Errorf("tls.enabled=%s: take true or false", enabled)
	}

	// A file goes into the settings as its text, and replaces the store that they may name.
	files := map[string]string{"tls.ca": "ssl.truststore.certificates", "tls.cert": "ssl.keystore.certificate.chain",
		"tls.key": "ssl.keystore.key"}
	instead := map[string]string{"tls.ca": "ssl.truststore.location", "tls.cert": "ssl.keystore.location"}
	for key, name := range files {
		if path := given[key]; path != "" && encrypts {
			text, err := os.ReadFile(path)
			if err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
			set[name] = string(text)
			delete(set, instead[key])
		}
	}
	if encrypts && (given["tls.cert"] == "") != (given["tls.key"] == "") {
		return errors.New("tls.cert and tls.key belong together: give both")
	}

	// security.protocol says both in one word: whether the client logs in, and whether it encrypts.
	login := translateLogin(given, set)
	set["security.protocol"] = map[bool]string{true: "SASL_", false: ""}[login] +
		map[bool]string{true: "SSL", false: "PLAINTEXT"}[encrypts]
	return nil
}

// translateLogin is translate for the name and password. It returns true if the client has to log
// in.
func translateLogin(given, set map[string]string) bool {
	if mechanism := given["sasl.mechanism"]; mechanism != "" {
		set["sasl.mechanism"] = strings.ToUpper(mechanism)
	}
	if given["user"] == "" {
		return strings.HasPrefix(strings.ToUpper(set["security.protocol"]), "SASL_")
	}

	if set["sasl.mechanism"] == "" {
		set["sasl.mechanism"] = security.ScramSHA256
	}
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	set["sasl.jaas.config"] = fmt.Sprintf(`login required username="%s" password="%s";`, quote.Replace(given["user"]),
		quote.Replace(given["pass"]))
	return true
}
