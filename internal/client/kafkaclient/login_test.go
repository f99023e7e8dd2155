package kafkaclient

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// settingsOf parses NAME=VALUE NAME=VALUE.
func settingsOf(text string) map[string]string {
	set := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		set[name] = value
	}
	return set
}

// firstMessage returns the protocol and the first SASL message, or the error.
func firstMessage(t *testing.T, cfg *Config, err error) string {
	if err != nil {
		return err.Error()
	}
	var message []byte
	if cfg.login != nil {
		_, message, err = cfg.login.Authenticate(t.Context(), "")
	}
	return fmt.Sprintf("%+v %s %v", cfg.protocol, message, err)
}

// TestLayersChooseSafely: one login wins as a whole, and nothing empty or unknown lowers protection.
func TestLayersChooseSafely(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		x, env, profile, want string
		named                 bool
	}{
		{x: "oauth.token=t", profile: "user=a pass=b sasl.mechanism=PLAIN", want: "Bearer t"},
		{x: "user=a pass=b", profile: "oauth.token=t sasl.mechanism=OAUTHBEARER", want: "n=a,"},
		{env: "VARVE_OAUTH_TOKEN=t", profile: "sasl.mechanism=oauthbearer", named: true, want: "Bearer t"},
		{env: "VARVE_OAUTH_TOKEN=t", profile: "brokers=other", named: true, want: "sasl:false"},
		{x: "oauth.token.url=https://b.invalid", want: "needs a client id and secret",
			profile: "oauth.token.url=https://a.invalid oauth.client.id=a oauth.client.secret=s"},
		{x: "user=a oauth.token=t", want: "give one"},
		{x: "oauth.token=t sasl.mechanism=PLAIN", want: "go with OAUTHBEARER"},
		{x: "oauth.client.id=a", want: "needs a token"},
		{x: "oauth.token=t\x01a=b", want: "characters that no token has"},
		{x: "sasl.mechanism=OAUTH", want: `sasl.mechanism is "OAUTH"`},
		{env: "VARVE_TLS_ENABLED=", profile: "tls.enabled=true", want: "tls:true"},
		{x: "tls.ca=", profile: "tls.ca=ca.pem", want: "tls:true"},
		{x: "tls.ca=" + os.DevNull, want: "has no PEM text"},
		{x: "brokers=SASL_SSL://b:1", want: "does not turn TLS on"},
	} {
		env := settingsOf(c.env)
		cfg, err := (&Source{X: strings.Fields(c.x), Profile: settingsOf(c.profile), OnlyProfile: c.named,
			Env: func(name string) (string, bool) { value, found := env[name]; return value, found }}).Read()
		if got := firstMessage(t, cfg, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestTokenFileIsReadForEachLogin(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	cfg, err := (&Source{X: []string{"oauth.token.file=" + path, "admin.url=http://broker.invalid"},
		File: map[string]string{"sasl.oauthbearer.extensions": "a=1", "sasl.jaas.config": "x required extension_b=2;"},
		Env:  func(string) (string, bool) { return "", false }}).Read()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{"one \r\n": "one", `"two"`: "two", "Bearer three": "three",
		"\xff\xfe4\x00": "4"} {
		got := firstMessage(t, cfg, os.WriteFile(path, []byte(text), 0o600))
		if !strings.Contains(got, "=Bearer "+want+"\x01a=1\x01b=2\x01") {
			t.Errorf("%q: %q", text, got)
		}
	}
	if _, err := cfg.adminBase(); !strings.Contains(fmt.Sprint(err), "clear text") {
		t.Errorf("a token goes to another machine without TLS: %v", err)
	}
}
