package kafkaclient

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"varve/internal/auth/clienttls"
	"varve/internal/base/urls"
	"varve/security"
)

// Kafka's client settings for OAUTHBEARER.
const (
	tokenURLKey     = "sasl.oauthbearer.token.endpoint.url"
	clientIDKey     = "sasl.oauthbearer.client.credentials.client.id"
	clientSecretKey = "sasl.oauthbearer.client.credentials.client.secret"
	scopeKey        = "sasl.oauthbearer.scope"
)

// A tokenSource returns an access token. It is safe for concurrent use.
type tokenSource func(context.Context) (string, error)

// oauthLogin is the client's side of OAUTHBEARER.
type oauthLogin struct {
	sasl.Mechanism
	source tokenSource
}

// newOAuthLogin opens no connection. A missing token or secret is an error only at the login,
// because a profile may leave them to the environment.
func newOAuthLogin(set map[string]string) (_ sasl.Mechanism, err error) {
	options := map[string]string{}
	if module := set["sasl.jaas.config"]; module != "" {
		if options, err = security.ParseJAAS(module); err != nil {
			return nil, fmt.Errorf("sasl.jaas.config: %w", err)
		}
	}
	extensions, err := extensionsOf(set, options)
	if err != nil {
		return nil, err
	}

	login := &oauthLogin{}
	login.Mechanism = oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := login.token(ctx)
		return oauth.Auth{Token: token, Extensions: extensions}, err
	})
	login.source, err = tokenSourceOf(set, options)
	return login, err
}

// bearerToken matches a token (RFC 6750), also as people copy it from a header or from JSON.
var bearerToken = regexp.MustCompile(`^\s*["']?(?i:bearer +)?([\w.~+/-]+=*)["']?\s*$`)

// token returns the token to log in with. Its errors have nothing secret.
func (l *oauthLogin) token(ctx context.Context) (string, error) {
	text, err := l.source(ctx)
	if err != nil {
		return "", err
	}
	if text == "" {
		return "", errors.New("OAUTHBEARER needs a token: give VARVE_OAUTH_TOKEN, -X oauth.token.file=FILE, " +
			"-X oauth.token.url=URL, or " + tokenURLKey + " in the file of --command-config")
	}
	match := bearerToken.FindStringSubmatch(text)
	if match == nil {
		return "", errors.New("the OAuth token has characters that no token has: give only the value of access_token")
	}
	return match[1], nil
}

// extensionsOf returns the SASL extensions (KIP-342) in librdkafka's setting and Java's JAAS options.
func extensionsOf(set, options map[string]string) (map[string]string, error) {
	extensions := map[string]string{}
	for pair := range strings.FieldsFuncSeq(set["sasl.oauthbearer.extensions"], func(r rune) bool { return r == ',' }) {
		name, value, found := strings.Cut(strings.TrimSpace(pair), "=")
		if !found {
			return nil, errors.New("sasl.oauthbearer.extensions: use NAME=VALUE,NAME=VALUE")
		}
		extensions[name] = value
	}
	for option, value := range options {
		if name, found := strings.CutPrefix(option, "extension_"); found {
			extensions[name] = value
		}
	}
	return extensions, nil
}

func tokenSourceOf(set, options map[string]string) (tokenSource, error) {
	if path := set["oauth.token.file"]; path != "" {
		return tokenFile("oauth.token.file", path), nil
	}
	if token := set["oauth.token"]; token != "" || set[tokenURLKey] == "" {
		return func(context.Context) (string, error) { return token, nil }, nil
	}
	path, err := urls.FilePath(set[tokenURLKey])
	if err != nil {
		return nil, fmt.Errorf("the URL of the token endpoint: %w", err)
	}
	if path != "" {
		return tokenFile(tokenURLKey, path), nil
	}
	return clientCredentials(set, options)
}

// tokenFile reads a file for each login, because others renew the token in it. A pipe is read once.
func tokenFile(setting, path string) tokenSource {
	read := func() (string, error) { return readSecret(setting, path) }
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		read = sync.OnceValues(read)
	}
	return func(context.Context) (string, error) { return read() }
}

// clientCredentials gets tokens by the grant of that name (RFC 6749), and reuses each until shortly
// before it expires.
func clientCredentials(set, options map[string]string) (tokenSource, error) {
	client, err := providerClient(set, options)
	if err != nil {
		return nil, err
	}
	grant := &clientcredentials.Config{TokenURL: set[tokenURLKey],
		ClientID:     cmp.Or(set[clientIDKey], options["clientId"]),
		ClientSecret: cmp.Or(set[clientSecretKey], options["clientSecret"]),
		Scopes:       strings.Fields(cmp.Or(set[scopeKey], options["scope"]))}

	var cached atomic.Pointer[oauth2.Token]
	return func(ctx context.Context) (string, error) {
		if token := cached.Load(); token.Valid() {
			return token.AccessToken, nil
		}
		if grant.ClientID == "" || grant.ClientSecret == "" {
			return "", errors.New("the token endpoint needs a client id and secret: give -X oauth.client.id=ID and " +
				"-X oauth.client.secret.file=FILE. For other grants, give the token with -X oauth.token.file=FILE")
		}

		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		token, err := grant.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
		if err != nil {
			return "", fmt.Errorf("no token from %s: %s", urls.Redact(grant.TokenURL), whyNoToken(err))
		}
		if token.Expiry.IsZero() { // expires_in is optional, and the library would keep the token for ever
			token.Expiry = time.Now().Add(time.Minute)
		}
		cached.Store(token)
		return token.AccessToken, nil
	}, nil
}

// providerClient returns a client of the token endpoint. It follows no redirect, which would take
// the secret elsewhere.
func providerClient(set, options map[string]string) (*http.Client, error) {
	authorities, err := librdkafkaPEM(set, "https.ca")
	if path := set["oauth.ca"]; path != "" {
		authorities, err = readPEM("oauth.ca", path)
	}
	if err != nil {
		return nil, err
	}
	options[caKey] = cmp.Or(authorities, options[caKey])
	certificates, err := clienttls.ForProvider(options)
	if err != nil {
		return nil, fmt.Errorf("TLS to the token endpoint: %w", err)
	}
	return &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
			TLSClientConfig: certificates.Client("")},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// whyNoToken leaves out the body of the response, which may repeat the secret.
func whyNoToken(err error) string {
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return fmt.Sprintf("status %d, error %.40q. Check the URL, client id, secret and scope",
			refusal.Response.StatusCode, refusal.ErrorCode)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "its certificate is signed by an unknown authority. Give that one's certificate with -X oauth.ca=FILE"
	}
	return urls.Cause(err).Error()
}
