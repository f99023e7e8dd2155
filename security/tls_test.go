package security

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"
)

// newAuthority returns an authority and its certificate.
func newAuthority(t *testing.T) (*Authority, Signed) {
	t.Helper()
	a, err := NewAuthority("tests", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	own, err := a.PEM()
	if err != nil {
		t.Fatal(err)
	}
	return a, own
}

func issue(t *testing.T, a *Authority, name string) Signed {
	t.Helper()
	s, err := a.Issue(name, []string{"broker.test", "127.0.0.1"}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// write writes a file into a directory of the test and returns its path.
func write(t *testing.T, path string, parts ...[]byte) string {
	t.Helper()
	var all []byte
	for _, part := range parts {
		all = append(all, part...)
	}
	if err := os.WriteFile(path, all, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// shakeHands returns the address of a server that makes a handshake with one client, and hangs up.
func shakeHands(t *testing.T, config *tls.Config) string {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.(*tls.Conn).Handshake()
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

// greet makes a handshake, and returns whom the client has seen.
func greet(t *testing.T, server, client *tls.Config) (string, error) {
	t.Helper()
	c, err := tls.Dial("tcp", shakeHands(t, server), client)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].Subject.CommonName, nil
}

// TestCertificatesAreReplaced: a new file counts for the next connection. One that cannot be used
// leaves the old one in force, and is complained of.
func TestCertificatesAreReplaced(t *testing.T) {
	authority, own := newAuthority(t)
	dir := t.TempDir()
	first := issue(t, authority, "first")
	keystore := write(t, filepath.Join(dir, "broker.pem"), first.Key, first.Certificate)
	cfg := TLSConfig{KeystoreLocation: keystore, TruststoreLocation: write(t, filepath.Join(dir, "ca.pem"),
		own.Certificate)}
	var complaints []error
	s, err := NewTLS(cfg, func(err error) { complaints = append(complaints, err) })
	if err != nil {
		t.Fatal(err)
	}
	look := func(want string) {
		t.Helper()
		s.mu.checked = time.Time{}
		if got, err := greet(t, s.Server(), s.Client("broker.test")); got != want {
			t.Errorf("saw %q, %v; want %s", got, err, want)
		}
	}

	look("first")
	second := issue(t, authority, "the second one")
	write(t, keystore, second.Certificate, second.Key)
	look("the second one")
	write(t, keystore, second.Certificate, first.Key)
	look("the second one")
	if len(complaints) != 1 || !strings.Contains(complaints[0].Error(), "does not belong") {
		t.Errorf("complaints: %v", complaints)
	}

	// Whoever mends a file's permissions changes neither its size nor its time.
	third := issue(t, authority, "third")
	right := slices.Concat(third.Key, third.Certificate)
	written := time.Now().Add(-time.Minute)
	writeUnnoticed := func(content []byte) {
		t.Helper()
		write(t, keystore, content)
		if err := os.Chtimes(keystore, written, written); err != nil {
			t.Fatal(err)
		}
	}
	writeUnnoticed(bytes.Repeat([]byte("\n"), len(right)))
	look("the second one")
	look("the second one")
	writeUnnoticed(right)
	look("third")
	if len(complaints) != 2 {
		t.Errorf("one more file that cannot be read, looked at twice: %v", complaints)
	}

	if left := time.Until(s.Expires()); left < 50*time.Minute || left > time.Hour {
		t.Errorf("the certificate expires in %v", left)
	}
}

// TestKeyOfOpenSSL: openssl ecparam -genkey writes the parameters of the curve before the key.
func TestKeyOfOpenSSL(t *testing.T) {
	authority, _ := newAuthority(t)
	signed := issue(t, authority, "broker")
	p256 := []byte("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n")
	keystore := write(t, filepath.Join(t.TempDir(), "broker.pem"), p256, signed.Key, signed.Certificate)
	if _, err := NewTLS(TLSConfig{KeystoreLocation: keystore}, nil); err != nil {
		t.Error(err)
	}
}

// tickets counts what a server sends for the next connection.
type tickets struct{ n int }

// Get implements tls.ClientSessionCache.
func (*tickets) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

// Put implements tls.ClientSessionCache.
func (c *tickets) Put(_ string, s *tls.ClientSessionState) {
	if s != nil {
		c.n++
	}
}

// TestNothingUnasked: after the handshake a client gets nothing before it has asked.
func TestNothingUnasked(t *testing.T) {
	authority, own := newAuthority(t)
	broker := issue(t, authority, "broker")
	s, err := NewTLS(TLSConfig{KeystoreCertificateChain: string(broker.Certificate), KeystoreKey: string(broker.Key),
		TruststoreCertificates: string(own.Certificate)}, nil)
	if err != nil {
		t.Fatal(err)
	}

	sent := &tickets{}
	client := s.Client("broker.test").Clone()
	client.ClientSessionCache = sent
	c, err := tls.Dial("tcp", shakeHands(t, s.Server()), client)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if rest, err := io.ReadAll(c); err != nil || len(rest) > 0 || sent.n > 0 {
		t.Errorf("%d bytes and %d tickets, %v", len(rest), sent.n, err)
	}
}

// TestWhoIsTrusted: a name that the certificate lacks is refused unless it does not matter, and a
// stranger's signature always.
func TestWhoIsTrusted(t *testing.T) {
	authority, own := newAuthority(t)
	broker := issue(t, authority, "broker")
	cfg := TLSConfig{KeystoreCertificateChain: string(broker.Certificate), KeystoreKey: string(broker.Key),
		TruststoreCertificates: string(own.Certificate)}
	of := func(change func(*TLSConfig)) *TLS {
		other := cfg
		change(&other)
		s, err := NewTLS(other, nil)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	_, stranger := newAuthority(t)

	server := of(func(*TLSConfig) {}).Server()
	for _, c := range []struct {
		name, host string
		change     func(*TLSConfig)
		trusts     bool
	}{
		{"its name", "broker.test", func(*TLSConfig) {}, true},
		{"its address", "127.0.0.1", func(*TLSConfig) {}, true},
		{"another name", "other.test", func(*TLSConfig) {}, false},
		{"any name will do", "other.test", func(c *TLSConfig) { c.AnyHostName = true }, true},
		{"another authority", "broker.test",
			func(c *TLSConfig) { c.TruststoreCertificates = string(stranger.Certificate) },
			false},
		{"another authority, any name", "x.test", func(c *TLSConfig) {
			c.TruststoreCertificates = string(stranger.Certificate)
			c.AnyHostName = true
		}, false},
		{"no version in common", "broker.test", func(c *TLSConfig) { c.EnabledProtocols = []string{"TLSv1.2"} }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			if _, err := greet(t, server, of(c.change).Client(c.host)); (err == nil) != c.trusts {
				t.Errorf("%v", err)
			}
		})
	}
}

// TestKeystores: PEM and PKCS12 are read whatever their names say. What is not, is refused with the
// setting and the remedy.
func TestKeystores(t *testing.T) {
	authority, own := newAuthority(t)
	dir := t.TempDir()
	broker := issue(t, authority, "broker")
	certificate, err := tls.X509KeyPair(broker.Certificate, broker.Key)
	if err != nil {
		t.Fatal(err)
	}
	store, err := pkcs12.Modern.Encode(certificate.PrivateKey, certificate.Leaf, nil, "secret")
	if err != nil {
		t.Fatal(err)
	}
	trusted, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{authority.certificate}, "secret")
	if err != nil {
		t.Fatal(err)
	}
	p12 := write(t, filepath.Join(dir, "broker.jks"), store)
	trust := write(t, filepath.Join(dir, "trust.p12"), trusted)
	jks := write(t, filepath.Join(dir, "old.jks"), []byte{0xfe, 0xed, 0xfe, 0xed, 0, 0, 0, 2})
	jceks := write(t, filepath.Join(dir, "old.jceks"), []byte{0xce, 0xce, 0xce, 0xce, 0, 0, 0, 2})

	for _, c := range []struct {
		name string
		cfg  TLSConfig
		want string // of the error; empty: none
	}{
		{"PKCS12", TLSConfig{KeystoreLocation: p12, KeystorePassword: "secret", TruststoreLocation: trust,
			TruststorePassword: "secret"}, ""},
		{"a wrong password", TLSConfig{KeystoreLocation: p12, KeystorePassword: "other"},
			"ssl.keystore.password is not"},
		{"a wrong password of those who are trusted", TLSConfig{TruststoreLocation: trust},
			"ssl.truststore.password is not"},
		{"JKS that is cut off", TLSConfig{KeystoreLocation: jks}, "it is JKS, but damaged"},
		{"JCEKS", TLSConfig{KeystoreLocation: jceks}, "keytool -importkeystore -srckeystore " + jceks},
		{"no key", TLSConfig{KeystoreCertificateChain: string(own.Certificate)}, "there is no private key"},
		{"no file", TLSConfig{TruststoreLocation: filepath.Join(dir, "none")}, "ssl.truststore.location"},
		{"old protocols", TLSConfig{EnabledProtocols: []string{"TLSv1.1"}}, "use TLSv1.2 and TLSv1.3"},
		{"an unsafe cipher", TLSConfig{CipherSuites: []string{"TLS_RSA_WITH_RC4_128_SHA"}}, "use some of TLS_"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := NewTLS(c.cfg, nil)
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v; want %q", err, c.want)
			}
		})
	}
}

// TestATruststoreCannotBeTakenAway: kafka-configs cannot leave a listener with the authorities of
// the system, where these would let in everybody who has a certificate.
func TestATruststoreCannotBeTakenAway(t *testing.T) {
	authority, own := newAuthority(t)
	broker := issue(t, authority, "broker")
	for setting, cfg := range map[string]TLSConfig{
		"ssl.client.auth":                       {ClientAuth: "required"},
		"ssl.endpoint.identification.algorithm": {AnyHostName: true},
	} {
		cfg.KeystoreCertificateChain = string(broker.Certificate)
		cfg.KeystoreKey = string(broker.Key)
		without := cfg
		cfg.TruststoreCertificates = string(own.Certificate)
		s, err := NewTLS(cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.CheckNext(without, true); err == nil || !strings.Contains(err.Error(), setting) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}

// TestKeyInItsOwnFile: a renewal that writes one file after the other counts once they match. A
// keystore with a key does not use the key file, which it may inherit from other listeners.
func TestKeyInItsOwnFile(t *testing.T) {
	t.Parallel()
	authority, own := newAuthority(t)
	dir := t.TempDir()
	first, second := issue(t, authority, "first"), issue(t, authority, "the second one")
	chain := write(t, filepath.Join(dir, "fullchain.pem"), first.Certificate, own.Certificate)
	key := write(t, filepath.Join(dir, "privkey.pem"), first.Key)
	cfg := TLSConfig{KeystoreLocation: chain, KeyLocation: key, TruststoreCertificates: string(own.Certificate)}
	s, err := NewTLS(cfg, func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		file    string
		content []byte
		want    string
	}{
		{chain, second.Certificate, "first"},
		{key, second.Key, "the second one"},
		{chain, slices.Concat(first.Certificate, first.Key), "first"},
		{chain, first.Certificate, "first"},
	} {
		write(t, step.file, step.content)
		s.mu.checked = time.Time{}
		if got, err := greet(t, s.Server(), s.Client("broker.test")); got != step.want {
			t.Errorf("step %d: saw %q, %v", i, got, err)
		}
	}
	for file, want := range map[string]string{"": "set varve.ssl.key.location", key: "does not belong",
		chain: "neither file", key + "x": "varve.ssl.key.location: open"} {
		cfg.KeyLocation = file
		if _, err := NewTLS(cfg, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}
