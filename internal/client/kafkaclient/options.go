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
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/internal/auth/clienttls"
	"varve/security"
)

// Options returns the options of a client for the encryption and login that Kafka's client settings
// name, by Java's or librdkafka's names. It ignores other settings. Its errors name the setting
// that is wrong, and have nothing of a password.
func Options(set map[string]string) ([]kgo.Opt, error) {
	set = normalize(set)
	p, err := parseProtocol(set)
	if err != nil {
		return nil, err
	}
	options, _, err := p.options(set)
	return options, err
}

// options returns the options of a client that speaks p, with the certificates and login of set.
func (p protocol) options(set map[string]string) (options []kgo.Opt, login sasl.Mechanism, err error) {
	if p.tls {
		if err := loadLibrdkafkaPEM(set); err != nil {
			return nil, nil, err
		}
		certificates, err := clienttls.New(set)
		if err != nil {
			return nil, nil, err
		}
		options = append(options, DialOverTLS(certificates.Client))
	}
	if p.sasl {
		if login, err = loginOf(set); err != nil {
			return nil, nil, err
		}
		options = append(options, kgo.SASL(login))
	}
	return options, login, nil
}

// loginOf returns the client's side of sasl.mechanism, with the credentials of set.
func loginOf(set map[string]string) (sasl.Mechanism, error) {
	mechanism := set["sasl.mechanism"]
	if mechanism == mskIAM {
		return newMSKLogin(set["sasl.jaas.config"])
	}
	if err := checkMechanism(mechanism); err != nil {
		return nil, err
	}
	if mechanism == security.OAuthBearer {
		return newOAuthLogin(set)
	}
	if set["sasl.jaas.config"] == "" {
		return nil, errors.New("there is no user to log in as: set sasl.jaas.config, or librdkafka's sasl.username " +
			"and sasl.password")
	}

	options, err := security.ParseJAAS(set["sasl.jaas.config"])
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}

	name := options["username"]
	password := options["password"]
	if !strings.EqualFold(options["tokenauth"], "true") {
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
