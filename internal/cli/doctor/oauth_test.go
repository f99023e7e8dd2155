package doctor

import (
	"strings"
	"testing"

	"varve/internal/config"
	"varve/internal/test/testoauth"
)

func TestOAuthKeys(t *testing.T) {
	t.Parallel()
	p := testoauth.Start(t)
	const url, module = "sasl.oauthbearer.jwks.endpoint.url", "listener.name.sasl_ssl.oauthbearer.sasl.jaas.config"
	for _, c := range []struct{ setting, value, status, found string }{
		{url, p.URL + "/keys", DiagnosisOK, ": 1"},
		{url, p.URL + "/odd-keys", DiagnosisWarning, `"odd"`},
		{url, p.URL + "/none", DiagnosisError, "404"},
		{module, "x required;", DiagnosisError, "add ssl.truststore.location"},
	} {
		set := p.Settings()
		set["listeners"] = "SASL_SSL://127.0.0.1:0"
		set["ssl.truststore.location"] = p.CA // which does not count for the provider
		set[c.setting] = c.value
		cfg, _ := config.Examine(set)
		got := checkOAuth(t.Context(), &cfg.Listeners[0])
		if len(got) != 1 || got[0].Status != c.status || !strings.Contains(got[0].Found, c.found) {
			t.Errorf("%s: %+v", c.value, got)
		}
	}
}
