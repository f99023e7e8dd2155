package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"varve/audit"
	"varve/metadata"
	"varve/security"
)

// The requests come from another machine, with a user of sasl.jaas.config. None is sent.
func TestAuthenticatorFollowsItsListener(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		scheme, mechanism string
		plaintext         bool
		want              int
	}{
		{"https", security.Plain, false, http.StatusOK},
		{"http", security.Plain, false, http.StatusForbidden},
		{"http", security.Plain, true, http.StatusOK},
		{"https", security.ScramSHA512, false, http.StatusUnauthorized},
		{"https", security.OAuthBearer, false, http.StatusUnauthorized},
	} {
		a := NewAuthenticator(AuthenticatorConfig{PlaintextLogin: c.plaintext, Record: func(audit.Event) {},
			Image: func() *metadata.Image { return &metadata.Image{} },
			SASL: &security.SASL{Enabled: []string{c.mechanism}, Passwords: map[string]string{"alice": "secret"},
				Access: func() *metadata.Access { return &metadata.Access{} }}})
		r := httptest.NewRequest(http.MethodGet, c.scheme+"://localhost/", nil)
		r.SetBasicAuth("alice", "secret")
		got := http.StatusOK
		if _, err := a.Authenticate(t.Context(), r, "GET /"); err != nil {
			got = StatusOf(err)
		}
		if got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
