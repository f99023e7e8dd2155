package kafkaclient

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// protocolKey is the setting that turns on TLS and SASL.
const protocolKey = "security.protocol"

// protocol is a value of security.protocol. The zero value is PLAINTEXT.
type protocol struct{ tls, sasl bool }

var protocols = map[string]protocol{
	"PLAINTEXT":      {},
	"SSL":            {tls: true},
	"SASL_PLAINTEXT": {sasl: true},
	"SASL_SSL":       {tls: true, sasl: true},
}

var (
	// protocolLookalike matches a NAME=VALUE that was meant to turn on TLS or SASL. A typo leaves
	// one of the two words of the name intact.
	protocolLookalike = regexp.MustCompile(`(?i)(secur|proto)[^=]*=[\s"']*(sasl|ssl|tls)`)
	// otherProtocolKey matches real settings that look the same: TLS versions, and a broker's.
	otherProtocolKey = regexp.MustCompile(`\bssl\.|^security\.inter\.broker\.protocol$|\.protocol\.map$`)
	// knownTLSKey matches the ssl.* settings that are read, or that do not change whom a client trusts.
	knownTLSKey = regexp.MustCompile(`^ssl\.((key|trust)store\.(location|password|type)|truststore\.certificates|` +
		`keystore\.(key|certificate\.chain)|key\.password|(ca|certificate|key)\.(location|pem)|protocol|providers?|` +
		`enabled\.protocols|cipher\.suites|client\.auth|(endpoint\.identification|(key|trust)manager)\.algorithm)$`)
)

// trimValues returns a copy of Kafka's client settings without white space around the values.
// Kafka's ConfigDef trims values of every type, passwords included.
func trimValues(set map[string]string) map[string]string {
	trimmed := make(map[string]string, len(set))
	for name, value := range set {
		trimmed[name] = strings.TrimFunc(value, func(r rune) bool { return r <= ' ' }) // Java's trim
	}
	return trimmed
}

// parseProtocol returns the protocol of trimmed client settings. Without the setting that is
// PLAINTEXT, as in Kafka, unless another setting looks like a misspelling of it.
func parseProtocol(set map[string]string) (protocol, error) {
	if value, given := set[protocolKey]; given {
		p, known := protocols[strings.ToUpper(value)]
		if !known {
			return p, invalidValue(protocolKey, value, "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
		}
		return p, nil
	}

	for _, name := range slices.Sorted(maps.Keys(set)) {
		if protocolLookalike.MatchString(name+"="+set[name]) && !otherProtocolKey.MatchString(name) {
			return protocol{}, fmt.Errorf("the setting %q seems to ask for TLS or SASL, but only %s does that: "+
				"set it, on a line of its own", name, protocolKey)
		}
	}
	return protocol{}, nil
}

// invalidValue returns the error for a value that is none of choices. The value is cut at an
// equals sign: it may have swallowed the next line, and that line's password.
func invalidValue(name, value, choices string) error {
	value, _, _ = strings.Cut(value, "=")
	return fmt.Errorf("%s is %q: use %s", name, value, choices)
}

// ignoredSetting returns a warning if the file has a setting for TLS or SASL that has no effect on
// a connection with protocol p, and "" otherwise. Kafka's tools accept such files, too.
func ignoredSetting(file map[string]string, p protocol) string {
	_, explicit := file[protocolKey]
	for _, name := range slices.Sorted(maps.Keys(file)) {
		switch {
		case !explicit && !p.tls && (strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.")):
			return fmt.Sprintf("the connection is not encrypted: the file has %s, but no %s", name, protocolKey)
		case p.tls && strings.HasPrefix(name, "ssl.") && !knownTLSKey.MatchString(name):
			return fmt.Sprintf("%q is ignored: it is misspelled, or not supported", name)
		case p.tls && name == "enable.ssl.certificate.verification" && strings.TrimSpace(file[name]) != "true":
			return name + " is ignored, and certificates are verified: name their authority in ssl.ca.location"
		}
	}
	return ""
}

// unencryptedEndpoint returns a warning if a client secret leaves this machine without TLS, and ""
// otherwise.
func unencryptedEndpoint(set map[string]string) string {
	if u, err := url.Parse(set[tokenURLKey]); err == nil && u.Scheme == "http" && !isLoopback(u.Hostname()) {
		return "the connection to the token endpoint is not encrypted: use https"
	}
	return ""
}
