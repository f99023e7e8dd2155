package security

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"varve/internal/base/urls"
)

const (
	// keysTimeout bounds one fetch of the provider's keys.
	keysTimeout = 10 * time.Second
	// keysPause is the least time between two fetches. Anybody can send a token that causes one.
	keysPause = time.Second
	// maxRedirects bounds the redirects of one fetch.
	maxRedirects = 10

	jwksSetting = "sasl.oauthbearer.jwks.endpoint.url"
)

// signatureAlgorithms are those by which providers sign tokens.
var signatureAlgorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384,
	jose.ES512, jose.PS256, jose.PS384, jose.PS512, jose.EdDSA}

// providerKeys keeps the keys of an OpenID Connect provider. It fetches them when they are old, and
// when none of them has signed a token. While the provider fails, the old keys stay in force. It is
// safe for concurrent use.
type providerKeys struct {
	url     string
	path    string        // of the file that url names; empty: it names none
	refresh time.Duration // after how long keys are old
	pause   time.Duration // between two fetches
	client  http.Client
	tls     *TLS // may be nil
	log     *slog.Logger

	minBackoff, maxBackoff time.Duration

	mu struct {
		sync.Mutex
		last     keySet
		fetching chan struct{} // closes when the fetch that is under way has ended; nil: none is
	}
}

// A keySet is what the broker knows of the provider's keys.
type keySet struct {
	jwks
	backoff time.Duration // from a failed fetch to the next
	fetched time.Time     // when the provider gave these keys; zero: it never has
	tried   time.Time     // when the last fetch ended
	failure error         // why the last fetch failed; nil: it did not
}

// newProviderKeys fails if the URL is invalid, or names a file without a usable key.
func newProviderKeys(cfg OAuthConfig) (*providerKeys, error) {
	path, err := urls.FilePath(cfg.JWKSEndpointURL)
	if err != nil {
		return nil, err
	}
	p := &providerKeys{url: cfg.JWKSEndpointURL, path: path, refresh: cfg.JWKSEndpointRefresh, pause: keysPause,
		client: http.Client{CheckRedirect: checkRedirect}, tls: cfg.TLS,
		log: cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))}
	if path == "" {
		p.minBackoff, p.maxBackoff = cfg.JWKSEndpointRetryBackoff, cfg.JWKSEndpointRetryBackoffMax
		return p, nil
	}

	p.refresh = keysPause // reading a file is cheap
	set, err := p.fetch(context.Background())
	if err = cmp.Or(err, set.checkUsable()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	p.logChanges(set, nil)
	p.mu.last.jwks = set
	return p, nil
}

// VerifySignature returns the claims of a token that the provider has signed. It implements
// oidc.KeySet.
func (p *providerKeys) VerifySignature(_ context.Context, token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, signatureAlgorithms)
	if err != nil {
		return nil, err
	}

	known := p.known()
	claims, err := known.verify(signed)
	if err == nil && time.Since(known.fetched) < p.refresh {
		return claims, nil
	}

	if known.failure != nil && known.backoff-time.Since(known.tried) > p.pause {
		return claims, err // no login waits out a long backoff
	}

	// The provider may have added the token's key since the last fetch, or withdrawn it. If the
	// provider has failed just now, a token of an old key does not wait for it. An older failure
	// says nothing: the provider may be back, and have withdrawn the key.
	fetched := p.beginFetch()
	if err == nil && known.failure != nil && time.Since(known.tried) < keysTimeout {
		return claims, nil
	}
	<-fetched
	return p.known().verify(signed)
}

// known returns what the fetches so far have brought.
func (p *providerKeys) known() keySet {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.last
}

// verify returns the claims of a token if one of the keys has signed it.
func (s keySet) verify(signed *jose.JSONWebSignature) ([]byte, error) {
	id := signed.Signatures[0].Header.KeyID // the compact form has one signature
	for _, key := range s.keys {
		if id != "" && id != key.KeyID {
			continue
		}
		if claims, err := signed.Verify(key); err == nil {
			return claims, nil
		}
	}

	if s.failure != nil {
		return nil, fmt.Errorf("fetching keys from %s: %w", jwksSetting, s.failure)
	}
	if slices.Contains(s.encryption, id) {
		return nil, fmt.Errorf("kid %q: %w, by its use or key_ops", id, errNotForSignatures)
	}
	return nil, errors.New("no key of the provider has signed the token")
}

// beginFetch has the keys fetched as soon as the pause after the last fetch is over. Callers share
// a fetch that is under way. The channel closes when it has ended.
func (p *providerKeys) beginFetch() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.fetching == nil {
		p.mu.fetching = make(chan struct{})
		due := p.mu.last.tried.Add(max(p.pause, p.mu.last.backoff))
		time.AfterFunc(time.Until(due), func() { p.endFetch(p.fetch(context.Background())) })
	}
	return p.mu.fetching
}

// endFetch keeps the outcome of a fetch, and wakes the logins that wait for it.
func (p *providerKeys) endFetch(set jwks, err error) {
	p.logChanges(set, err)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.last.tried = time.Now()
	p.mu.last.failure = err
	p.mu.last.backoff = min(max(2*p.mu.last.backoff, p.minBackoff), p.maxBackoff)
	if err == nil {
		p.mu.last.jwks = set
		p.mu.last.backoff = 0
		p.mu.last.fetched = p.mu.last.tried
	}

	close(p.mu.fetching)
	p.mu.fetching = nil
}

// logChanges logs the problems of a fetch that the one before did not have.
func (p *providerKeys) logChanges(set jwks, err error) {
	before := p.known()
	if err != nil && before.failure == nil {
		p.log.Warn("OAuth keys not refreshed", "error", err,
			"hint", "the keys fetched before stay in use: check "+jwksSetting)
	}
	for _, reason := range set.dropped {
		if !slices.Contains(before.dropped, reason) {
			p.log.Warn("OAuth key dropped", "reason", reason,
				"hint", "tokens that are signed with it are refused")
		}
	}
}

// fetch reads the keys from their file, or asks the provider. Its errors do not quote the URL.
func (p *providerKeys) fetch(ctx context.Context) (jwks, error) {
	if p.path != "" {
		file, err := os.Open(p.path)
		if err != nil {
			return jwks{}, errors.Unwrap(err)
		}
		defer func() { _ = file.Close() }()
		return readKeys(file)
	}

	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return jwks{}, urls.Cause(err)
	}
	req.Header.Set("Cache-Control", "no-cache")

	client := p.client
	if p.tls != nil { // its files may have changed since the last fetch
		client.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
			ForceAttemptHTTP2: true, TLSClientConfig: p.tls.Client("").Clone()}
	}
	resp, err := client.Do(req)
	if unknown, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return jwks{}, fmt.Errorf("%w: add ssl.truststore.location to the options in "+
			"listener.name.NAME.oauthbearer.sasl.jaas.config", unknown)
	}
	if err != nil {
		return jwks{}, urls.Cause(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return jwks{}, fmt.Errorf("the provider answers %s", resp.Status)
	}
	return readKeys(resp.Body)
}

// checkRedirect keeps keys that were asked for with TLS from arriving without it.
func checkRedirect(next *http.Request, via []*http.Request) error {
	if via[0].URL.Scheme == "https" && next.URL.Scheme != "https" {
		return errors.New("the provider redirects from https to http")
	}
	if len(via) >= maxRedirects {
		return errors.New("the provider redirects too often")
	}
	return nil
}
