// Package clienttls reads the ssl.* settings of a Kafka client or of a login module.
package clienttls

import (
	"errors"
	"strings"

	"varve/security"
)

// New returns the certificates that the settings name. Its errors name the setting.
func New(set map[string]string) (*security.TLS, error) {
	return security.NewTLS(configOf(set), func(error) {})
}

// ForProvider is New for connections to an OAuth provider. It refuses settings with which anybody
// could pose as the provider.
func ForProvider(set map[string]string) (*security.TLS, error) {
	if cfg := configOf(set); cfg.AnyHostName && cfg.TruststoreLocation+cfg.TruststoreCertificates == "" {
		return nil, errors.New("ssl.endpoint.identification.algorithm is off, so any public certificate would pass " +
			"for the OAuth provider's: remove it, or add ssl.truststore.location")
	}
	return New(set)
}

func configOf(set map[string]string) security.TLSConfig {
	// Java turns the check of host names off by an empty value, and librdkafka by "none".
	algorithm, given := set["ssl.endpoint.identification.algorithm"]
	cfg := security.TLSConfig{
		KeystoreLocation:         set["ssl.keystore.location"],
		KeystorePassword:         set["ssl.keystore.password"],
		KeystoreCertificateChain: set["ssl.keystore.certificate.chain"],
		KeystoreKey:              set["ssl.keystore.key"],
		KeyPassword:              set["ssl.key.password"],
		TruststoreLocation:       set["ssl.truststore.location"],
		TruststorePassword:       set["ssl.truststore.password"],
		TruststoreCertificates:   set["ssl.truststore.certificates"],
		AnyHostName:              given && algorithm == "" || algorithm == "none",
	}

	// Clients' lists often have versions older than 1.2, which are never spoken.
	if list := set["ssl.enabled.protocols"]; strings.Contains(list, "1.3") && !strings.Contains(list, "1.2") {
		cfg.EnabledProtocols = []string{"TLSv1.3"}
	}
	return cfg
}
