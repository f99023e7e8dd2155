package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// keysTimeout bounds one fetch of the provider's keys.
	keysTimeout = 10 * time.Second
	// keysPause is the least time between two fetches. Anybody can send a token that causes one.
	keysPause = time.Second
	// maxKeysBytes bounds the provider's answer.
	maxKeysBytes = 1 << 20
)

// signatureAlgorithms are those by which providers sign tokens.
var signatureAlgorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384,
	jose.ES512, jose.PS256, jose.PS384, jose.PS512, jose.EdDSA}

// providerKeys keeps the keys of an OpenID Connect provider. It fetches them when they are old, and
// when none of them has signed a token. While the provider fails, the old keys stay in force. It is
// safe for concurrent use.
type providerKeys struct {
	url     string
	refresh time.Duration // after how long keys are old
	pause   time.Duration // between two fetches
	client  http.Client

	mu struct {
		sync.Mutex
		last     keySet
		fetching chan struct{} // closes when the fetch that is under way has ended; nil: none is
	}
}

// A keySet is what the broker knows of the provider's keys.
type keySet struct {
	keys    []jose.JSONWebKey
	fetched time.Time // when the provider gave these keys; zero: it never has
	tried   time.Time // when the last fetch ended
	failure error     // why the last fetch failed; nil: it did not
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
		return nil, fmt.Errorf("fetching keys from sasl.oauthbearer.jwks.endpoint.url: %w", s.failure)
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
		time.AfterFunc(time.Until(p.mu.last.tried.Add(p.pause)), func() { p.endFetch(p.fetch()) })
	}
	return p.mu.fetching
}

// endFetch keeps the outcome of a fetch, and wakes the logins that wait for it.
func (p *providerKeys) endFetch(keys []jose.JSONWebKey, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.last.tried = time.Now()
	p.mu.last.failure = err
	if err == nil {
		p.mu.last.keys = keys
		p.mu.last.fetched = p.mu.last.tried
	}

	close(p.mu.fetching)
	p.mu.fetching = nil
}

// fetch asks the provider for its keys.
func (p *providerKeys) fetch() ([]jose.JSONWebKey, error) {
	ctx, cancel := context.WithTimeout(context.Background(), keysTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Cache-Control", "no-cache")

	resp, err := p.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the provider answers %s", resp.Status)
	}
	return readKeys(io.LimitReader(resp.Body, maxKeysBytes))
}

// readKeys reads a JSON Web Key Set. It leaves out keys that it does not understand (RFC 7517).
func readKeys(from io.Reader) ([]jose.JSONWebKey, error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(from).Decode(&set); err != nil {
		return nil, fmt.Errorf("the answer is no set of keys: %w", err)
	}
	if set.Keys == nil {
		return nil, errors.New("the answer is no set of keys: take jwks_uri of the provider's configuration")
	}

	var keys []jose.JSONWebKey
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(text, &key) == nil {
			keys = append(keys, key)
		}
	}
	return keys, nil
}
