package kafkaclient

import "testing"

func TestDiscoveryKeepsTheLoginInTLS(t *testing.T) {
	t.Parallel()
	source := Source{Brokers: "broker.invalid", X: []string{"tls.enabled=true", "user=alice", "pass=secret"},
		Env: func(string) (string, bool) { return "", false }}
	cfg, err := source.Read()
	if err != nil {
		t.Fatal(err)
	}
	for address, accepted := range map[string]bool{"https://localhost:1": true, "https://broker.invalid": true,
		"http://localhost:1": false, "http://broker.invalid": false} {
		if err = CheckAdvertised(cfg, address, true); err == nil {
			_, err = WithAdminURL(cfg, address).adminBase()
		}
		if (err == nil) != accepted {
			t.Errorf("%s: %v", address, err)
		}
	}
}
