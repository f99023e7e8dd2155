package authconfig

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"varve/internal/auth/clienttls"
	"varve/internal/config"
	"varve/security"
)

// OAuthOf returns what verifies the tokens of a listener's clients; nil: it takes none. It reads
// files, but opens no connection. log may be nil.
func OAuthOf(l *config.Listener, log *slog.Logger) (*security.OAuth, error) {
	if !l.LogsIn() || !slices.Contains(l.List("sasl.enabled.mechanisms"), security.OAuthBearer) {
		return nil, nil
	}

	// As in Kafka, the listener's truststore does not count: who signs the certificates of clients
	// must not be able to pose as the provider.
	options, err := ModuleOptions(l, security.OAuthBearer)
	if err != nil {
		return nil, err
	}
	certificates, err := clienttls.ForProvider(options)
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}

	const ms = time.Millisecond
	return security.NewOAuth(security.OAuthConfig{
		JWKSEndpointURL:             l.Value("sasl.oauthbearer.jwks.endpoint.url"),
		JWKSEndpointRefresh:         Duration(l, "sasl.oauthbearer.jwks.endpoint.refresh.ms", ms),
		JWKSEndpointRetryBackoff:    Duration(l, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", ms),
		JWKSEndpointRetryBackoffMax: Duration(l, "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", ms),
		ClockSkew:                   Duration(l, "sasl.oauthbearer.clock.skew.seconds", time.Second),
		ExpectedIssuer:              l.Value("sasl.oauthbearer.expected.issuer"),
		ExpectedAudience:            l.Value("sasl.oauthbearer.expected.audience"),
		ExpectedClientID:            l.Value("varve.oauthbearer.expected.client.id"),
		SubClaimName:                l.Value("sasl.oauthbearer.sub.claim.name"),
		TLS:                         certificates,
		Log:                         log,
	})
}

// Duration returns a numeric setting of a listener that counts in unit. The max is a year, because
// Kafka allows numbers that overflow a time.Duration.
func Duration(l *config.Listener, setting string, unit time.Duration) time.Duration {
	const year = 365 * 24 * time.Hour
	n, _ := strconv.ParseInt(l.Value(setting), 10, 64) // package config has checked it
	return time.Duration(min(n, int64(year/unit))) * unit
}
