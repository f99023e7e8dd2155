package certs

import (
	"log/slog"
	"testing"
	"time"

	"varve/internal/config"
	"varve/internal/httpapi"
)

// TestHTTPFollowsTheListener: when kafka-configs names another certificate for the listener of
// brokers, the HTTP port has that as well. Otherwise it would go on with one that expires.
func TestHTTPFollowsTheListener(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name string, life time.Duration) string {
		path, err := MakeCertificate(dir, name, []string{"127.0.0.1"}, life)
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	cfg, err := config.NewBroker(map[string]string{"listeners": "SSL://127.0.0.1:9092",
		"varve.http.security.protocol": "SASL_SSL", "ssl.keystore.location": file("old", time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	d, err := httpapi.NewGuard(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}

	next := cfg.WithDynamic(nil, map[string]string{"listener.name.ssl.ssl.keystore.location": file("new", 9*time.Hour)})
	d.View.Store(&httpapi.BrokerView{Certificates: func() *config.Listener { return next.InterBroker }})
	if left := time.Until(d.TLS.Expires()); left < 8*time.Hour {
		t.Errorf("the certificate in force holds for %s", left)
	}
}
