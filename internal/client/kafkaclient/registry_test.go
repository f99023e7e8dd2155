package kafkaclient

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func readWithoutEnv(t *testing.T, source Source) *Config {
	t.Helper()
	source.Env = func(string) (string, bool) { return "", false }
	cfg, err := source.Read()
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// TestWhichRegistryGetsTheLogin opens no connection.
func TestWhichRegistryGetsTheLogin(t *testing.T) {
	t.Parallel()
	profile := map[string]string{"brokers": "broker.test", "user": "a", "pass": "b"}
	for _, c := range []struct {
		x           string
		named, sent bool
	}{
		{"registry.url=https://broker.test", false, true},
		{"registry.url=https://other.test", false, false},
		{"registry.url=https://other.test", true, true},
		{"registry.url=http://broker.test", true, false},
		{"registry.url=http://broker.test sasl.mechanism=PLAIN", true, true},
		{"registry.url=http://broker.test sasl.mechanism=PLAIN tls.enabled=true", true, false},
	} {
		cfg := readWithoutEnv(t, Source{X: strings.Fields(c.x), Profile: profile, OnlyProfile: c.named})
		address, _ := url.Parse(cfg.RegistryURL())
		if err := cfg.whyNoLogin(address); (err == nil) != c.sent {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestRegistryTransport(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the redirect was followed")
	}))
	defer other.Close()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
	}))
	defer registry.Close()

	for x, want := range map[string]string{"user=a pass=b": "redirects", "oauth.token=t": "redirects",
		"user=a pass=b tls.enabled=true": "clear text", "oauth.token=t tls.enabled=true": "clear text"} {
		transport, err := readWithoutEnv(t, Source{X: strings.Fields(x)}).RegistryTransport(registry.URL)
		if err != nil {
			t.Fatal(err)
		}
		response, err := (&http.Client{Transport: transport}).Get(registry.URL)
		if err == nil {
			_ = response.Body.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", x, err, want)
		}
	}
}
