package security

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A nearProvider is reached without a socket, so that a test can have a time of its own (package
// synctest).
type nearProvider struct {
	provider
	oauth   *OAuth // of a broker that trusts the provider, and whose keys are old after an hour
	hangs   atomic.Bool
	fetches atomic.Int32
}

func newNearProvider(t *testing.T) *nearProvider {
	p := &nearProvider{provider: provider{t: t}}
	p.rotate("first")
	var err error
	p.oauth, err = NewOAuth(OAuthConfig{JWKSEndpointURL: "https://id.test/keys", JWKSEndpointRefresh: time.Hour,
		ExpectedIssuer: "i", ExpectedAudience: "a"})
	if err != nil {
		t.Fatal(err)
	}
	p.oauth.keys.client.Transport = p
	return p
}

// RoundTrip implements http.RoundTripper. The answer also has a key that no broker understands.
func (p *nearProvider) RoundTrip(req *http.Request) (*http.Response, error) {
	p.fetches.Add(1)
	if p.hangs.Load() {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	w := httptest.NewRecorder()
	keys := []any{map[string]string{"kty": "of the future"}, p.key.Load().Public()}
	err := json.NewEncoder(w).Encode(map[string]any{"keys": keys})
	return w.Result(), err
}

// token returns one that is signed by the key of the moment, and good for a day.
func (p *nearProvider) token() string {
	token, _ := bearer(string(p.sign(map[string]any{"iss": "i", "aud": "a", "sub": "alice",
		"exp": time.Now().Add(24 * time.Hour).Unix()})))
	return token
}

// mustLogIn returns how long the login with a token took.
func (p *nearProvider) mustLogIn(token string) time.Duration {
	p.t.Helper()
	began := time.Now()
	if _, err := p.oauth.check(token); err != nil {
		p.t.Fatal(err)
	}
	return time.Since(began)
}

// pass lets time go by, in a test with a time of its own.
func pass(d time.Duration) {
	time.Sleep(d) //lint:allow test-sleep in a bubble it is how time passes
}

// TestAWithdrawnKeyEnds: nobody brings a token of the new key, and the old one ends all the same.
func TestAWithdrawnKeyEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNearProvider(t)
		token := p.token()
		p.mustLogIn(token)

		p.rotate("second")
		pass(time.Hour - time.Second)
		p.mustLogIn(token)
		if n := p.fetches.Load(); n != 1 {
			t.Errorf("%d fetches within the hour", n)
		}

		pass(time.Second)
		if _, err := p.oauth.check(token); err == nil {
			t.Error("the withdrawn key lets a client in")
		}
	})
}

// TestAProviderThatHangs: the broker gives the fetch up and goes on with the keys that it has. It
// takes a new key when the provider is back.
func TestAProviderThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNearProvider(t)
		token := p.token()
		p.mustLogIn(token)

		p.hangs.Store(true)
		pass(time.Hour)
		if took := p.mustLogIn(token); took > keysTimeout {
			t.Errorf("the login that finds it out takes %v", took)
		}
		if took := p.mustLogIn(token); took > 0 {
			t.Errorf("the next login takes %v", took)
		}

		p.rotate("second")
		if _, err := p.oauth.check(p.token()); err == nil || !strings.Contains(err.Error(), "jwks.endpoint.url") {
			t.Errorf("with a key that cannot be fetched: %v", err)
		}
		p.hangs.Store(false)
		p.mustLogIn(p.token())
	})
}

// TestAnOldFailureExcusesNothing: one fetch fails, and nobody logs in for an hour. Meanwhile the
// provider is back, and has withdrawn its key.
func TestAnOldFailureExcusesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNearProvider(t)
		token := p.token()
		p.mustLogIn(token)
		p.hangs.Store(true)
		pass(time.Hour)
		p.mustLogIn(token)

		p.hangs.Store(false)
		p.rotate("second")
		pass(time.Hour)
		_, err := p.oauth.check(token)
		if err == nil || !strings.Contains(err.Error(), "no key of the provider") {
			t.Errorf("with the withdrawn key: %v", err)
		}
	})
}

// TestBadTokensSpareTheProvider: however many come, the broker fetches once after each pause. Good
// tokens do not wait meanwhile.
func TestBadTokensSpareTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNearProvider(t)
		good := p.token()
		p.mustLogIn(good)
		bad := newNearProvider(t).token()

		const each = 3
		began := time.Now()
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				for range each {
					if _, err := p.oauth.check(bad); err == nil {
						t.Error("a token of another provider is good")
					}
				}
			})
		}
		synctest.Wait()
		if took := p.mustLogIn(good); took > 0 {
			t.Errorf("a good token waits for %v", took)
		}

		clients.Wait()
		if n, took := p.fetches.Load()-1, time.Since(began); time.Duration(n)*keysPause > took {
			t.Errorf("%d fetches in %v", n, took)
		}
	})
}
