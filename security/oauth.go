package security

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
)

// OAuthConfig has Kafka's settings of the same names, sasl.oauthbearer.*.
type OAuthConfig struct {
	JWKSEndpointURL     string        // where the provider's keys are
	JWKSEndpointRefresh time.Duration // after how long the keys are fetched again
	ExpectedIssuer      string
	ExpectedAudience    string
	SubClaimName        string // the claim that is the user's name; empty: sub
}

// OAuth checks the tokens of an OpenID Connect provider. It is safe for concurrent use.
type OAuth struct {
	verifier *oidc.IDTokenVerifier
	keys     *providerKeys
	name     string
}

// NewOAuth does not connect. It fails if a setting is missing, and names it. Issuer and audience
// are required: without them, a token that any application gets for itself would let everybody in.
func NewOAuth(cfg OAuthConfig) (*OAuth, error) {
	for setting, value := range map[string]string{"jwks.endpoint.url": cfg.JWKSEndpointURL,
		"expected.issuer": cfg.ExpectedIssuer, "expected.audience": cfg.ExpectedAudience} {
		if value == "" {
			return nil, fmt.Errorf("sasl.oauthbearer.%s is not set, and OAUTHBEARER needs it", setting)
		}
	}

	name := cfg.SubClaimName
	if name == "" {
		name = "sub"
	}
	keys := &providerKeys{url: cfg.JWKSEndpointURL, refresh: cfg.JWKSEndpointRefresh, pause: keysPause}

	// By itself, the library takes only tokens that are signed by RS256.
	rules := &oidc.Config{ClientID: cfg.ExpectedAudience}
	for _, algorithm := range signatureAlgorithms {
		rules.SupportedSigningAlgs = append(rules.SupportedSigningAlgs, string(algorithm))
	}
	return &OAuth{name: name, keys: keys, verifier: oidc.NewVerifier(cfg.ExpectedIssuer, keys, rules)}, nil
}

// check returns who a token is for, and until when. Its errors may have claims of the token, such
// as its audience, but nothing by which somebody could log in.
func (o *OAuth) check(token string) (*Login, error) {
	verified, err := o.verifier.Verify(context.Background(), token)
	if err != nil {
		return nil, err
	}

	claims := map[string]any{}
	if err := verified.Claims(&claims); err != nil {
		return nil, err
	}
	name, _ := claims[o.name].(string)
	if name == "" {
		return nil, fmt.Errorf("the token has no claim %s", o.name)
	}
	return &Login{Principal: User(name), Until: verified.Expiry}, nil
}

// oauthExchange is RFC 7628: one message with the token.
type oauthExchange struct {
	oauth   *OAuth
	refusal error // why the token is refused; nil: it is not
}

// Attempt implements Exchange.
func (x *oauthExchange) Attempt() Attempt {
	if x.refusal == nil {
		return Attempt{}
	}
	return Attempt{Reason: x.refusal.Error()}
}

// invalidToken answers a token that is refused, as Kafka does. The client then sends one more
// message, and the answer to that one says that the login has failed (RFC 7628).
const invalidToken = `{"status":"invalid_token"}`

// Step checks the client's token.
func (x *oauthExchange) Step(message []byte) ([]byte, *Login, *kafkaerr.Error) {
	if x.refusal != nil {
		return nil, nil, kafkaerr.New(kerr.SaslAuthenticationFailed, "Authentication failed: %s", invalidToken)
	}

	token, found := bearer(string(message))
	if !found {
		return nil, nil, kafkaerr.New(kerr.SaslAuthenticationFailed,
			"Invalid OAUTHBEARER client first message: there is no token")
	}

	login, err := x.oauth.check(token)
	if err != nil {
		x.refusal = err
		return []byte(invalidToken), nil, nil
	}
	if other := actsFor(string(message)); other != "" && User(other) != login.Principal {
		return nil, nil, errActsForAnother
	}
	return []byte{}, login, nil
}

// bearer returns the token of a client's first message: n,,^Aauth=Bearer TOKEN^A^A, with other
// fields between.
func bearer(message string) (token string, found bool) {
	for field := range strings.SplitSeq(message, "\x01") {
		value, isAuth := strings.CutPrefix(field, "auth=")
		scheme, credentials, _ := strings.Cut(value, " ")
		if isAuth && strings.EqualFold(scheme, "bearer") && credentials != "" {
			return strings.TrimSpace(credentials), true
		}
	}
	return "", false
}

// actsFor returns the user as whom the client wants to act, by its first message: n,a=USER,^A…. It
// is empty if the client names none.
func actsFor(message string) string {
	header, _, _ := strings.Cut(message, "\x01")
	_, user, _ := strings.Cut(header, ",a=")
	return unescapeName.Replace(strings.TrimSuffix(user, ","))
}

// unescapeName reads a name of a GS2 header (RFC 5801).
var unescapeName = strings.NewReplacer("=2C", ",", "=3D", "=")
