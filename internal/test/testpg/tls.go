package testpg

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"testing"
	"time"
)

// NewCertificate makes a certificate for 127.0.0.1 that vouches for itself, and its key.
func NewCertificate(t testing.TB) (certificate, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	made := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"},
		NotAfter:    time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true}
	signed, err := x509.CreateCertificate(rand.Reader, made, made, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}

	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})
}

// Encrypt has the server encrypt connections that ask for it, a moment later.
func (p *Private) Encrypt(certificate, key []byte) {
	p.t.Helper()
	for name, text := range map[string][]byte{"server.crt": certificate, "server.key": key} {
		// Postgres itself writes the files, so that they belong to its user.
		Exec(p.t, p.URL(), `COPY (SELECT unnest(string_to_array('`+string(text)+`', E'\n'))) TO PROGRAM 'cat > `+name+
			` && chmod 600 `+name+`'`)
	}
	p.Set("ssl", "on")
}

// Set changes a setting of the server, for connections made a moment later.
func (p *Private) Set(name, value string) {
	p.t.Helper()
	Exec(p.t, p.URL(), `ALTER SYSTEM SET `+name+` = '`+value+`'`)
	Exec(p.t, p.URL(), `SELECT pg_reload_conf()`)
}
