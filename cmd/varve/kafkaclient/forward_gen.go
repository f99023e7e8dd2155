// Code generated from the API of release cb6c68d2. DO NOT EDIT.
// That API is frozen. Change a body here only to keep its behaviour when the internal package changes.

package kafkaclient

import (
	"crypto/tls"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"varve/internal/client/kafkaclient"
)

// A Config says where the brokers are, and how to log in there.
type Config = kafkaclient.Config

// DefaultAdminURL is the HTTP port of the broker at DefaultBrokers.
const DefaultAdminURL = kafkaclient.DefaultAdminURL

// DefaultBrokers is asked when nobody names a broker: that of `varve dev`.
const DefaultBrokers = kafkaclient.DefaultBrokers

// DialOverTLS has a client encrypt its connections. configOf returns the TLS configuration for a
// host.
func DialOverTLS(configOf func(host string) *tls.Config) kgo.Opt {
	return kafkaclient.DialOverTLS(configOf)
}

// EnvName returns the environment variable of one of Keys: tls.ca is VARVE_TLS_CA.
func EnvName(key string) string {
	return kafkaclient.EnvName(key)
}

// IsSecret reports whether the value of one of Keys must not be shown. Each such key has a second
// form, KEY.file.
func IsSecret(key string) bool {
	return kafkaclient.IsSecret(key)
}

// Keys are the short names of settings that -X and the environment take, each with its meaning.
var Keys = kafkaclient.Keys

// Mechanism returns the client's side of a mechanism, one of those that package security names.
func Mechanism(mechanism string, name string, password string) sasl.Mechanism {
	return kafkaclient.Mechanism(mechanism, name, password)
}

// Options returns the options of a client for the encryption and login that Kafka's client settings
// name, by Java's or librdkafka's names. It ignores other settings. Its errors name the setting
// that is wrong, and have nothing of a password.
func Options(set map[string]string) ([]kgo.Opt, error) {
	return kafkaclient.Options(set)
}

// A Source is what a command was told about its connection. The flag --brokers counts before -X, -X
// before the file, and the file before the environment.
type Source = kafkaclient.Source
