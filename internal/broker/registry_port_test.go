package broker

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"varve/internal/client/kafkaops"
	"varve/internal/config"
)

func TestSecuredClusterGetsNoOpenRegistry(t *testing.T) {
	t.Parallel()
	const (
		mixed = "listeners=PLAINTEXT://127.0.0.1:1,SASL_PLAINTEXT://127.0.0.1:2 "
		acls  = "authorizer.class.name=" + kafkaops.StandardAuthorizer + " "
		named = "varve.registry.listener=plaintext "
		open  = "varve.open.listeners.enable=true "
	)
	// The listener that the registry follows; empty: the broker does not start.
	for line, want := range map[string]string{"": "PLAINTEXT", mixed: "SASL_PLAINTEXT", mixed + open: "SASL_PLAINTEXT",
		mixed + named: "", mixed + named + open: "PLAINTEXT", acls: "", acls + open: "",
		"varve.registry.listener=other": ""} {
		set := map[string]string{"node.id": "1", "log.dirs": t.TempDir(), "varve.metadata.url": "postgres://unused/db"}
		for setting := range strings.FieldsSeq(line) {
			name, value, _ := strings.Cut(setting, "=")
			set[name] = value
		}
		cfg, err := config.NewBroker(set)
		if err != nil {
			t.Fatal(err)
		}
		b := &broker{cfg: cfg, log: slog.New(slog.DiscardHandler)}
		if err := b.listenRegistry(); err != nil || b.registryPort != nil {
			t.Errorf("%s: a port without its setting: %v", line, err)
		}
		l, err := registryListener(cfg)
		if err == nil {
			err = b.checkRegistryAccess(l, &net.TCPAddr{IP: net.IPv4zero})
		}
		if (err != nil) != (want == "") || err == nil && l.Name != want {
			t.Errorf("%s: %v, %v, want %q", line, l, err, want)
		}
	}
}
