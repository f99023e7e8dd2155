package broker

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"varve/internal/broker/authconfig"
	"varve/internal/config"
	"varve/security"
	"varve/server"
)

// A testAuthority signs the certificates of a test.
type testAuthority struct {
	*security.Authority
	t   *testing.T
	pem []byte // its own certificate
}

func newTestAuthority(t *testing.T) testAuthority {
	t.Helper()
	a, err := security.NewAuthority("tests", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	own, err := a.PEM()
	if err != nil {
		t.Fatal(err)
	}
	return testAuthority{Authority: a, t: t, pem: own.Certificate}
}

// sign returns a certificate for the loopback address, as PEM and as package tls takes it.
func (a testAuthority) sign(owner string) (security.Signed, []tls.Certificate) {
	a.t.Helper()
	signed, err := a.Issue(owner, []string{"127.0.0.1"}, time.Hour)
	if err != nil {
		a.t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(signed.Certificate, signed.Key)
	if err != nil {
		a.t.Fatal(err)
	}
	return signed, []tls.Certificate{pair}
}

// secureBy returns the listener that a broker makes of inline PEM and further settings, or why it
// does not start.
func secureBy(a testAuthority, further map[string]string) (server.Listener, error) {
	a.t.Helper()
	signed, _ := a.sign("broker")
	set := map[string]string{"node.id": "1", "varve.metadata.url": "postgres://varve@127.0.0.1/varve",
		"listeners": "SSL://127.0.0.1:0", "ssl.keystore.certificate.chain": string(signed.Certificate),
		"ssl.keystore.key": string(signed.Key)}
	maps.Copy(set, further)
	cfg, err := config.NewBroker(set)
	if err != nil {
		a.t.Fatal(err)
	}

	b := &broker{cfg: cfg, log: slog.New(slog.DiscardHandler)}
	as, err := b.secured(cfg.InterBroker)
	if err == nil {
		_, err = authconfig.Dialer(cfg.InterBroker, as.TLS)
	}
	return as, err
}

// TestPublicAuthoritiesLetNobodyIn: without a truststore a broker trusts the authorities of the
// system. It does not start where that would let in whoever has a certificate of theirs.
func TestPublicAuthoritiesLetNobodyIn(t *testing.T) {
	t.Parallel()
	authority := newTestAuthority(t)
	for _, set := range []map[string]string{{"ssl.client.auth": "required"},
		{"listener.name.ssl.ssl.client.auth": "requested"}, {"ssl.endpoint.identification.algorithm": ""}} {
		_, err := secureBy(authority, set)
		if err == nil || !strings.Contains(err.Error(), "set ssl.truststore.location") {
			t.Errorf("with %v: %v", set, err)
		}
		set["ssl.truststore.certificates"] = string(authority.pem)
		if _, err := secureBy(authority, set); err != nil {
			t.Errorf("with a truststore: %v", err)
		}
	}
	if _, err := secureBy(authority, nil); err != nil {
		t.Errorf("a broker that only shows a certificate: %v", err)
	}
}

// TestInlinePEMAndMappingRules: certificates that stand in the settings make a handshake, and the
// rules there name the client.
func TestInlinePEMAndMappingRules(t *testing.T) {
	t.Parallel()
	authority := newTestAuthority(t)
	as, err := secureBy(authority, map[string]string{"ssl.truststore.certificates": string(authority.pem),
		"ssl.client.auth": "required", "ssl.principal.mapping.rules": `RULE:^CN=([^,]*).*$/$1@tests/L,DEFAULT`})
	if err != nil {
		t.Fatal(err)
	}

	alice := &tls.Config{ServerName: "127.0.0.1", RootCAs: x509.NewCertPool()}
	alice.RootCAs.AppendCertsFromPEM(authority.pem)
	_, alice.Certificates = authority.sign("Alice")
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		defer far.Close()
		_, _ = tls.Client(far, alice).Read(make([]byte, 1)) // makes the handshake, and ends with the test
	}()

	accepted := tls.Server(near, as.TLS.Server())
	if err := accepted.Handshake(); err != nil {
		t.Fatal(err)
	}
	who, err := as.Owners.Principal(accepted.ConnectionState().PeerCertificates[0])
	if who != "User:alice@tests" {
		t.Errorf("the client is %q: %v", who, err)
	}
}

// TestOpenDoor: a broker with any setting that keeps strangers out does not start with a listener
// that lets them in. One without such settings, as those of the first release, warns.
func TestOpenDoor(t *testing.T) {
	t.Parallel()
	const refused, warned, silent = "refused", "warned", ""
	authorizer := map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	certificates := map[string]string{"ssl.client.auth": "required"}
	known := map[string]string{"varve.open.listeners.enable": "true"}
	for name, c := range map[string]struct {
		ip, listeners string
		set           map[string]string
		want          string
	}{
		"first release":        {"0.0.0.0", "PLAINTEXT://:9092", nil, warned},
		"loopback":             {"127.0.0.1", "PLAINTEXT://127.0.0.1:9092", authorizer, silent},
		"with an authorizer":   {"10.0.0.1", "PLAINTEXT://10.0.0.1:9092", authorizer, refused},
		"beside a safe one":    {"10.0.0.1", "PLAINTEXT://10.0.0.1:9092,SASL_SSL://10.0.0.1:9093", nil, refused},
		"encrypted alone":      {"::", "SSL://[::]:9092", nil, refused},
		"with certificates":    {"::", "SSL://[::]:9092", certificates, silent},
		"with a login":         {"10.0.0.1", "SASL_SSL://10.0.0.1:9092", authorizer, silent},
		"the operator knows":   {"10.0.0.1", "SSL://10.0.0.1:9092", known, silent},
		"and needs no warning": {"10.0.0.1", "PLAINTEXT://10.0.0.1:9092", known, silent},
	} {
		t.Run(name, func(t *testing.T) {
			set := map[string]string{"node.id": "1", "varve.metadata.url": "postgres://varve@127.0.0.1/varve",
				"listeners": c.listeners, "advertised.listeners": advertise(c.listeners)}
			maps.Copy(set, c.set)
			cfg, err := config.NewBroker(set)
			if err != nil {
				t.Fatal(err)
			}

			var said strings.Builder
			b := &broker{cfg: cfg, log: slog.New(slog.NewTextHandler(&said, nil))}
			err = b.checkWhoGetsIn(&cfg.Listeners[0], &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 9092})
			got := silent
			switch {
			case err != nil && strings.Contains(err.Error(), ":SASL_SSL") &&
				strings.Contains(err.Error(), "varve.open.listeners.enable=true"):
				got = refused
			case strings.Contains(said.String(), "everybody"):
				got = warned
			}
			if got != c.want {
				t.Errorf("%q, want %q: error %v, log %s", got, c.want, err, said.String())
			}
		})
	}
}

// advertise gives listeners addresses that clients can connect to.
func advertise(listeners string) string {
	return strings.NewReplacer("://:", "://localhost:", "[::]", "localhost").Replace(listeners)
}
