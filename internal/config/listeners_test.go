package config

import (
	"fmt"
	"strings"
	"testing"
)

// TestListeners has listeners as people write them for Kafka.
func TestListeners(t *testing.T) {
	const mapped = "INTERNAL:SASL_PLAINTEXT,CLIENTS:SASL_SSL"
	for _, c := range []struct {
		name string
		set  map[string]string
		want string // of each listener: name, protocol, address, advertised; the one between brokers has a star
	}{
		{"nothing is set", nil, "*PLAINTEXT PLAINTEXT 127.0.0.1:9092 127.0.0.1:9092"},
		{"an address alone", map[string]string{"listeners": "127.0.0.1:19092"},
			"*PLAINTEXT PLAINTEXT 127.0.0.1:19092 127.0.0.1:19092"},
		{"advertised elsewhere", map[string]string{"listeners": "PLAINTEXT://0.0.0.0:9092",
			"advertised.listeners": "PLAINTEXT://broker:9092"}, "*PLAINTEXT PLAINTEXT 0.0.0.0:9092 broker:9092"},
		{"only TLS", map[string]string{"listeners": "SSL://:9093"}, "*SSL SSL :9093 :9093"},
		{"two", map[string]string{"listeners": "internal://:9093, CLIENTS://0.0.0.0:9092",
			"advertised.listeners": "CLIENTS://broker:9092", "listener.security.protocol.map": mapped,
			"inter.broker.listener.name": "INTERNAL"},
			"*INTERNAL SASL_PLAINTEXT :9093 :9093; CLIENTS SASL_SSL 0.0.0.0:9092 broker:9092"},
		{"two by their protocols", map[string]string{"listeners": "SSL://:9093,PLAINTEXT://:9092"},
			"SSL SSL :9093 :9093; *PLAINTEXT PLAINTEXT :9092 :9092"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, err := NewBroker(c.set)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for i := range b.Listeners {
				l := &b.Listeners[i]
				star := ""
				if l == b.InterBroker {
					star = "*"
				}
				got = append(got, fmt.Sprintf("%s%s %s %s %s", star, l.Name, l.Security, l.Address, l.Advertised))
			}
			if text := strings.Join(got, "; "); text != c.want {
				t.Errorf("%s\nwant %s", text, c.want)
			}
		})
	}
}

// TestListenersThatAreWrong: the error names the setting that mends it.
func TestListenersThatAreWrong(t *testing.T) {
	for want, set := range map[string]map[string]string{
		"listener.security.protocol.map does not say what CLIENTS speaks": {"listeners": "CLIENTS://:9092"},
		"inter.broker.listener.name is not set, and there are 2 listeners": {"listeners": "A://:9092,B://:9093",
			"listener.security.protocol.map": "A:SSL,B:SSL"},
		"inter.broker.listener.name: X is not one of listeners": {"inter.broker.listener.name": "X"},
		"advertised.listeners: SSL is not one of listeners":     {"advertised.listeners": "SSL://broker:9092"},
		"Two listeners are named PLAINTEXT":                     {"listeners": "PLAINTEXT://:1,plaintext://:2"},
		"Expected NAME:PROTOCOL":                                {"listener.security.protocol.map": "A:TLS"},
		"unknown settings: listener.name.a.num.partitions":      {"listener.name.a.num.partitions": "1"},
		"listener.name.a.ssl.client.auth":                       {"listener.name.a.ssl.client.auth": "perhaps"},
	} {
		if _, err := NewBroker(set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v; want %s", set, err, want)
		}
	}
}

// TestListenersInCapitals: a setting counts for its listener also if that has the capitals there
// which it has in listeners. Otherwise nobody would have to log in again, and nobody be told.
func TestListenersInCapitals(t *testing.T) {
	b, err := NewBroker(map[string]string{"listeners": "SAFE://:9092", "listener.security.protocol.map": "SAFE:SSL",
		"listener.name.SAFE.connections.max.reauth.ms": "60000", "listener.name.SAFE.ssl.client.auth": "required"})
	if err != nil {
		t.Fatal(err)
	}
	safe := &b.Listeners[0]
	if again, auth := safe.Value("connections.max.reauth.ms"), safe.Value("ssl.client.auth"); again != "60000" ||
		auth != "required" {
		t.Errorf("clients log in again after %s ms, and a certificate is %s", again, auth)
	}
}

// TestSettingsOfOneListener go before those of all.
func TestSettingsOfOneListener(t *testing.T) {
	b, err := NewBroker(map[string]string{"listeners": "CLIENTS://:9092,INTERNAL://:9093",
		"listener.security.protocol.map": "CLIENTS:SASL_SSL,INTERNAL:SASL_SSL",
		"inter.broker.listener.name":     "INTERNAL",
		"ssl.client.auth":                "requested", "listener.name.internal.ssl.client.auth": "required",
		"sasl.jaas.config": "all", "listener.name.clients.plain.sasl.jaas.config": "plain of clients"})
	if err != nil {
		t.Fatal(err)
	}
	clients := &b.Listeners[0]
	internal := &b.Listeners[1]
	for got, want := range map[string]string{
		clients.Value("ssl.client.auth"):      "requested",
		internal.Value("ssl.client.auth"):     "required",
		clients.LoginModule("PLAIN"):          "plain of clients",
		internal.LoginModule("SCRAM-SHA-512"): "all",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
