package main

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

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
		_, err = dialerBy(cfg.InterBroker, as.TLS)
	}
	return as, err
}

// TestPublicAuthoritiesLetNobodyIn: without a truststore a broker trusts the authorities of the
// system. It does not start where that would let in whoever has a certificate of theirs.
func TestPublicAuthoritiesLetNobodyIn(t *testing.T) {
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
