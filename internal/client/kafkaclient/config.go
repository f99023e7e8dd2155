package kafkaclient

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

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
	"registry.url":   "schema registry, as https://HOST:8081 (default: the one that the brokers name)",
	"tls.enabled":    "true: encrypt. The other tls settings imply it",
	"tls.ca":         "PEM file with the authorities that sign the brokers' certificates (default: the system's)",
	"tls.cert":       "PEM file with the client's own certificate",
	"tls.key":        "PEM file with the key of tls.cert",
	"sasl.mechanism": "PLAIN, SCRAM-SHA-256 (the default), SCRAM-SHA-512 or OAUTHBEARER",
	"user":           "name to log in with",
	"pass":           "password to log in with",
	"pass.file":      "file whose first line is the password",

	"oauth.token":              "access token to log in with",
	"oauth.token.file":         "file whose first line is the token; it is read for each login",
	"oauth.token.url":          "token endpoint that issues tokens for client credentials",
	"oauth.client.id":          "client id for oauth.token.url",
	"oauth.client.secret":      "client secret for oauth.token.url",
	"oauth.client.secret.file": "file whose first line is the client secret",
	"oauth.scope":              "scopes to ask for, separated by spaces",
	"oauth.ca":                 "PEM file with the authorities of oauth.token.url (default: the system's)",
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
	// File has Kafka's client settings, by Java's or librdkafka's names; nil: there is no file. If
	// there is one, the environment does not say how to log in.
	File map[string]string
	// Env looks up a variable, as os.LookupEnv does.
	Env func(name string) (value string, found bool)
	// Profile has the settings of a profile, by the names of Keys. They count after the
	// environment.
	Profile map[string]string
	// OnlyProfile says that the profile was asked for by its name. Then the environment may be
	// about another cluster, and gives nothing but a secret that the profile lacks.
	OnlyProfile bool
	// ProfileName is what errors call Profile; empty: they do not mention it.
	ProfileName string
}

// A Config says where the brokers are, and how to log in there.
type Config struct {
	Brokers []string // HOST:PORT
	// Warning is one line about a setting for TLS or SASL that has no effect; empty: there is none.
	Warning string

	options  []kgo.Opt
	protocol protocol
	login    sasl.Mechanism    // nil: none
	profile  string            // the name of the one in use
	set      map[string]string // Kafka's client settings
	adminURL string            // empty: none was given

	registryURL   string
	otherRegistry bool // registryURL was named without the current profile, which has the login, in mind
}

// Read makes a Config of what a command was told. Its errors have nothing of a password.
func (s *Source) Read() (_ *Config, err error) {
	defer func() { err = withProfile(err, s.ProfileName) }()

	given := map[string]string{}
	for _, text := range s.X {
		key, value, found := strings.Cut(text, "=")
		if _, known := Keys[key]; !known || !found {
			return nil, fmt.Errorf("-X takes KEY=VALUE, and KEY is one of %s",
				strings.Join(slices.Sorted(maps.Keys(Keys)), ", "))
		}
		given[key] = value
	}

	set := normalize(s.File)

	// The environment and the profile fill in what -X has not said. With a file of settings, only
	// the environment's addresses count, and its brokers only if the file names none.
	brokers := firstGiven(s.Brokers, given["brokers"], set["bootstrap.servers"])
	if s.OnlyProfile {
		fillIn(given, s.Profile)
	}
	fillIn(given, s.environment(given))
	otherRegistry := !s.OnlyProfile && len(loginsOf(s.Profile)) > 0 &&
		given["registry.url"] != "" && given["registry.url"] != s.Profile["registry.url"]
	fillIn(given, s.Profile)
	if err := readSecretFiles(given); err != nil {
		return nil, err
	}
	c := &Config{adminURL: given["admin.url"], profile: s.ProfileName, set: set,
		registryURL: given["registry.url"], otherRegistry: otherRegistry}

	// What -X says wins over the file.
	if c.protocol, err = translate(given, set); err != nil {
		return nil, err
	}
	if c.Brokers, err = addresses(firstGiven(brokers, given["brokers"], DefaultBrokers), c.protocol); err != nil {
		return nil, err
	}
	c.Warning = firstGiven(ignoredSetting(s.File, c.protocol), unencryptedEndpoint(set))
	c.options, c.login, err = c.protocol.options(set)
	return c, err
}

// Login returns the name and the password with which the client logs in. Both are empty if it does
// not, or does so with an OAuth token.
func (c *Config) Login() (name, password string) {
	if !c.protocol.sasl || c.UsesOAuth() {
		return "", ""
	}
	options, _ := security.ParseJAAS(c.set["sasl.jaas.config"]) // Read has refused what is wrong
	return options["username"], options["password"]
}

// UsesOAuth reports whether the client logs in with a token.
func (c *Config) UsesOAuth() bool { return c.login != nil && c.login.Name() == security.OAuthBearer }

// environment returns the settings of the environment that count beside those given.
func (s *Source) environment(given map[string]string) map[string]string {
	wantsToken := strings.EqualFold(given["sasl.mechanism"], security.OAuthBearer)
	found := map[string]string{}
	for key := range Keys {
		secret := strings.TrimSuffix(key, ".file")
		mayLack := IsSecret(secret) && (secret != "oauth.token" || wantsToken)
		isAddress := key == "brokers" || key == "admin.url" || key == "registry.url"
		isLeftOut := s.File != nil && !isAddress || s.OnlyProfile && !mayLack
		if value, isSet := s.Env(EnvName(key)); isSet && !isLeftOut {
			found[key] = value
		}
	}
	return found
}

// fillIn adds to given the settings of more that it neither has nor overrides.
func fillIn(given, more map[string]string) {
	before := maps.Clone(given)
	for key, value := range more {
		if _, isGiven := before[key]; !isGiven && !overrides(before, more, key) {
			given[key] = value
		}
	}

	// An empty value, as from a shell variable that is not set, does not turn TLS off.
	given["tls.enabled"] = firstGiven(strings.TrimSpace(given["tls.enabled"]), more["tls.enabled"])
	if given["tls.enabled"] == "" && namesTLSFile(more) && !namesTLSFile(given) {
		given["tls.enabled"] = "true"
	}
}

// overrides reports whether given replaces the setting key of more by one of another name.
func overrides(given, more map[string]string, key string) bool {
	secret := strings.TrimSuffix(key, ".file")
	switch {
	case IsSecret(secret) && given[secret]+given[secret+".file"] != "":
		return true
	case len(loginsOf(given)) == 0:
		return false
	case key == "sasl.mechanism":
		return strings.EqualFold(more[key], security.OAuthBearer) == (given["user"] != "")
	case secret == "oauth.client.secret": // one provider's secret must not go to another
		return more["oauth.token.url"] != "" && more["oauth.token.url"] != given["oauth.token.url"]
	}
	return slices.Contains(loginKeys, key)
}

func namesTLSFile(given map[string]string) bool {
	return given["tls.ca"]+given["tls.cert"]+given["tls.key"] != ""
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

// addresses splits a list of brokers. An address without a port gets Kafka's. One with a prefix
// such as SASL_SSL:// is an error if p lacks the TLS that it suggests.
func addresses(list string, p protocol) ([]string, error) {
	var found []string
	for address := range strings.SplitSeq(list, ",") {
		address = strings.TrimSpace(address)
		if prefix, rest, found := strings.Cut(address, "://"); found {
			if named, known := protocols[strings.ToUpper(prefix)]; !p.tls && (named.tls || !known) {
				return nil, fmt.Errorf("%q before a broker's address does not turn TLS on: remove it, or set "+
					"security.protocol or -X tls.enabled=true", prefix+"://")
			}
			address = rest
		}
		if _, _, err := net.SplitHostPort(address); err != nil && address != "" {
			address = net.JoinHostPort(strings.Trim(address, "[]"), defaultPort)
		}
		if address != "" {
			found = append(found, address)
		}
	}
	return found, nil
}

// translate adds to set, which has Kafka's client settings, what the short names of given say. It
// returns the protocol that results.
func translate(given, set map[string]string) (protocol, error) {
	p, err := parseProtocol(set)
	if err != nil {
		return p, err
	}

	// A file for TLS turns TLS on, unless tls.enabled says otherwise.
	p.tls = p.tls || namesTLSFile(given)
	switch enabled := strings.ToLower(strings.TrimSpace(given["tls.enabled"])); enabled {
	case "":
	case "true", "false":
		p.tls = enabled == "true"
	default:
		return p, fmt.Errorf("tls.enabled=%s: take true or false", enabled)
	}

	// A file goes into the settings as its text, and replaces the store that they may name.
	for _, s := range pemSettings {
		if path := given[s.short]; path != "" && p.tls {
			if set[s.text], err = readPEM(s.short, path); err != nil {
				return p, err
			}
			delete(set, s.store)
			set[s.librdkafka+".location"] = path // for CAFile
		}
	}
	if p.tls && (given["tls.cert"] == "") != (given["tls.key"] == "") {
		return p, errors.New("tls.cert and tls.key belong together: give both")
	}

	logsIn, err := translateLogin(given, set)
	p.sasl = p.sasl || logsIn
	return p, err
}
