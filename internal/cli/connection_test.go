package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testcli"
)

// logsIn: a command reaches brokers over TLS with SCRAM, by a file of Kafka's tools, by short
// settings and by the environment. Without them it says what is missing, and never a password.
func (a *administrator) logsIn(t *testing.T) {
	c := &testcli.CommandLine{Addr: a.Addr} // with --brokers, the profile does not count
	text, err := os.ReadFile(filepath.Join(a.Dir, "admin", "password"))
	check(t, err)
	ca := filepath.Join(a.Dir, "ca.pem")
	password := string(text)

	const none = "NAME  PARTITIONS  REPLICAS\n"
	c.Expect(t, none, "topic", "list", "--command-config", a.Settings)
	c.Expect(t, none, "topic", "list", "-X", "tls.ca="+ca, "-X", "user=admin", "-X", "pass="+password)

	for _, wrong := range []struct{ x, want string }{
		{"", "it may want encryption"},
		{"tls.enabled=true", "-X tls.ca=FILE"},
		{"tls.ca=" + ca, "-X user=NAME"},
		{"tls.ca=" + ca + " user=admin pass=" + password + "x", "the login is refused"},
	} {
		args := []string{"topic", "list"}
		for x := range strings.FieldsSeq(wrong.x) {
			args = append(args, "-X", x)
		}
		out, err := c.Run(t, "", args...)
		if err == nil || !strings.Contains(strings.ToLower(err.Error()), strings.ToLower(wrong.want)) ||
			strings.Contains(err.Error()+out, password) {
			t.Errorf("%s: %v %s; want %s", strings.ReplaceAll(wrong.x, password, "..."), err, out, wrong.want)
		}
	}

	setenv(t, "VARVE_TLS_CA", ca)
	setenv(t, "VARVE_USER", "admin")
	setenv(t, "VARVE_PASS", password)
	setenv(t, "VARVE_SASL_MECHANISM", "SCRAM-SHA-512")
	c.Expect(t, none, "topic", "list")
}
