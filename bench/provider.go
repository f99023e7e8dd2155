package main

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// audience is whom tokens are for.
const audience = "varve"

// A provider stands in for an OpenID Connect provider. It signs tokens by RS256 with a key of 2048
// bits, and serves the public key on the loopback interface.
type provider struct {
	server *httptest.Server
	signer jose.Signer
}

func startProvider() (*provider, error) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	key := &jose.JSONWebKey{Key: private, KeyID: "bench", Algorithm: string(jose.RS256), Use: "sig"}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	if err != nil {
		return nil, err
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	}))
	return &provider{server: server, signer: signer}, nil
}

func (p *provider) stop() error {
	p.server.Close()
	return nil
}

// sign returns count different tokens of benchUser.
func (p *provider) sign(count int, lifetime time.Duration) (tokens []string, err error) {
	tokens = make([]string, count)
	for i := range tokens {
		claims := jwt.Claims{ID: rand.Text(), Subject: benchUser, Issuer: p.server.URL,
			Audience: jwt.Audience{audience}, Expiry: jwt.NewNumericDate(time.Now().Add(lifetime))}
		if tokens[i], err = jwt.Signed(p.signer).Claims(claims).Serialize(); err != nil {
			return nil, err
		}
	}
	return tokens, nil
}
