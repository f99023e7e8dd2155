package broker

import (
	"net"
	"os"
	"testing"

	"varve/internal/config"
)

// TestWhatClientsAreTold: the address of advertised.listeners, or of listeners with the port that
// it became; without a host the machine's name.
func TestWhatClientsAreTold(t *testing.T) {
	t.Parallel()
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ listeners, advertised, at, host string }{
		{"PLAINTEXT://127.0.0.1:0", "", "127.0.0.1:4711", "127.0.0.1"},
		{"PLAINTEXT://localhost:4711", "", "127.0.0.1:4711", "localhost"},
		{"PLAINTEXT://0.0.0.0:0", "PLAINTEXT://kafka.test:4711", "[::]:9092", "kafka.test"},
		{"PLAINTEXT://:0", "", "[::]:4711", name},
		{"PLAINTEXT://:0", "PLAINTEXT://:4711", "[::]:9092", name},
	} {
		cfg, err := config.NewBroker(map[string]string{"listeners": c.listeners, "advertised.listeners": c.advertised})
		if err != nil {
			t.Fatal(err)
		}
		at, err := net.ResolveTCPAddr("tcp", c.at)
		if err != nil {
			t.Fatal(err)
		}
		if host, port, err := Advertised(&cfg.Listeners[0], at); host != c.host || port != 4711 || err != nil {
			t.Errorf("%+v: %s:%d, %v", c, host, port, err)
		}
	}
}
