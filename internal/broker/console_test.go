package broker

import (
	"crypto/tls"
	"strings"
	"testing"

	"varve/internal/config"
)

func TestConsoleListener(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		listeners, more, want string
	}{
		{"PLAINTEXT://:1,SASL_SSL://:2", "", "SASL_SSL"},
		{"PLAINTEXT://:1,SASL_SSL://:2", "varve.console.listener=plaintext", "PLAINTEXT"},
		{"SASL_PLAINTEXT://:1,SASL_SSL://:2", "", "SASL_SSL"},
		{"SSL://:1", "ssl.client.auth=required", "none"},
		{"SASL_SSL://:1", "ssl.client.auth=required", "none"},
		{"SSL://:1,SASL_SSL://:2", "varve.console.listener=OTHER", "error"},
	} {
		first, _, _ := strings.Cut(test.listeners, ":")
		set := map[string]string{"listeners": test.listeners, "inter.broker.listener.name": first}
		if name, value, found := strings.Cut(test.more, "="); found {
			set[name] = value
		}
		cfg, err := config.NewBroker(set)
		if err != nil {
			t.Fatal(err)
		}

		got := "none"
		if l, err := consoleListener(cfg); err != nil {
			got = "error"
		} else if l != nil {
			got = l.Name
		}
		if got != test.want {
			t.Errorf("%s %s: got %s, want %s", test.listeners, test.more, got, test.want)
		}
	}
}

func TestConsoleShowsNoCertificateOfTheBroker(t *testing.T) {
	t.Parallel()
	ofBroker := &tls.Config{Certificates: make([]tls.Certificate, 1), ServerName: "two.test"}
	got := withoutCertificate(ofBroker)
	if len(got.Certificates) > 0 || got.ServerName != "two.test" || len(ofBroker.Certificates) != 1 {
		t.Errorf("the client has %d certificates, and the broker %d", len(got.Certificates), len(ofBroker.Certificates))
	}
}
