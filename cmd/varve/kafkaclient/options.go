// Package kafkaclient connects the commands that ask brokers as any client does. It reads where
// the brokers are and how to log in, from Kafka's client settings or from the short names that -X
// takes, and explains why no broker answers.
package kafkaclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/security"
)

// Options returns the options of a client for the encryption and login that Kafka's client settings
// name, as a client.properties has them. It ignores other settings. Its errors name the setting
// that is wrong, and have nothing of a password.
func Options(set map[string]string) ([]kgo.Opt, error) {
	set = trimValues(set)
	p, err := parseProtocol(set)
	if err != nil {
		return nil, err
	}
	return p.options(set)
}

// options returns the options of a client that speaks p, with the certificates and login of set.
func (p protocol) options(set map[string]string) ([]kgo.Opt, error) {
	var options []kgo.Opt
	if p.tls {
		certificates, err := certificatesOf(set)
		if err != nil {
			return nil, err
		}
		options = append(options, DialOverTLS(certificates.Client))
	}
	if p.sasl {
		login, err := loginOf(set)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(login))
	}
	return options, nil
}

// certificatesOf returns the certificates that Kafka's client settings name.
func certificatesOf(set map[string]string) (*security.TLS, error) {
	// Kafka's clients check the host name in a certificate. An empty
	// ssl.endpoint.identification.algorithm turns that off, and a missing one does not.
	return security.NewTLS(security.TLSConfig{
		KeystoreLocation:         set["ssl.keystore.location"],
		KeystorePassword:         set["ssl.keystore.password"],
		KeystoreCertificateChain: set["ssl.keystore.certificate.chain"],
		KeystoreKey:              set["ssl.keystore.key"],
		KeyPassword:              set["ssl.key.password"],
		TruststoreLocation:       set["ssl.truststore.location"],
		TruststorePassword:       set["ssl.truststore.password"],
		TruststoreCertificates:   set["ssl.truststore.certificates"],
		AnyHostName:              isGivenEmpty(set, "ssl.endpoint.identification.algorithm"),
	}, func(error) {})
}

// isGivenEmpty returns true if set has the setting, but without a value.
func isGivenEmpty(set map[string]string, name string) bool {
	value, given := set[name]
	return given && value == ""
}

// loginOf returns the client's side of sasl.mechanism, with the name and password of
// sasl.jaas.config.
func loginOf(set map[string]string) (sasl.Mechanism, error) {
	mechanism := set["sasl.mechanism"]
	switch mechanism {
	case security.Plain, security.ScramSHA256, security.ScramSHA512:
	default:
		return nil, invalidValue("sasl.mechanism", mechanism, "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
	}
	if set["sasl.jaas.config"] == "" && set["sasl.username"] != "" {
		return nil, errors.New("sasl.username is a setting of librdkafka: use sasl.jaas.config, as Kafka's tools do")
	}

	options, err := security.ParseJAAS(set["sasl.jaas.config"])
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}

	name := options["username"]
	password := options["password"]
	if options["tokenauth"] != "true" {
		return Mechanism(mechanism, name, password), nil
	}

	// A token's id looks like the name of a user. The client has to say that it is a token.
	token := scram.Auth{User: name, Pass: password, IsToken: true}
	if mechanism == security.ScramSHA256 {
		return token.AsSha256Mechanism(), nil
	}
	return token.AsSha512Mechanism(), nil
}

// Mechanism returns the client's side of a mechanism, one of those that package security names.
func Mechanism(mechanism, name, password string) sasl.Mechanism {
	switch mechanism {
	case security.Plain:
		return plain.Auth{User: name, Pass: password}.AsMechanism()
	case security.ScramSHA256:
		return scram.Auth{User: name, Pass: password}.AsSha256Mechanism()
	}
	return scram.Auth{User: name, Pass: password}.AsSha512Mechanism()
}

// dialTime bounds how long a connection may take to begin, its TLS handshake included.
const dialTime = 5 * time.Second

// DialOverTLS has a client encrypt its connections. configOf returns the TLS configuration for a
// host.
func DialOverTLS(configOf func(host string) *tls.Config) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTime}, Config: configOf(host)}
		return dialer.DialContext(ctx, network, address)
	})
}
