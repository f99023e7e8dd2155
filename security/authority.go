package security

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net/netip"
	"slices"
	"time"

	"varve/internal/auth/keyfile"
)

// yesterday is how long before now a certificate begins to hold, for clocks that are behind.
const yesterday = -24 * time.Hour

// An Authority signs certificates for clusters whose operators have no other one.
type Authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// A Signed is a certificate and its key as PEM text.
type Signed struct{ Certificate, Key []byte }

// NewAuthority makes an authority that holds for a time.
func NewAuthority(name string, lifetime time.Duration) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	certificate, err := sign(template, template, key, key, lifetime)
	if err != nil {
		return nil, err
	}
	return &Authority{certificate, key}, nil
}

// OpenAuthority reads an authority that PEM has written.
func OpenAuthority(from Signed) (*Authority, error) {
	pair, err := keyfile.KeyPair("", slices.Concat(from.Certificate, from.Key), "", "")
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("not an authority that this program has made")
	}
	return &Authority{pair.Leaf, key}, nil
}

// PEM returns the authority's own certificate, which clients trust, and its key, which nobody else
// may have.
func (a *Authority) PEM() (Signed, error) { return encode(a.certificate, a.key) }

// Issue makes a certificate for a client or a broker. name is its common name, by which a client is
// known; hosts are the names and addresses by which a broker is reached.
func (a *Authority) Issue(name string, hosts []string, lifetime time.Duration) (Signed, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Signed{}, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}

	// Clients look for an address only among the addresses of a certificate, and for a name only
	// among its names.
	for _, host := range hosts {
		if address, err := netip.ParseAddr(host); err == nil {
			template.IPAddresses = append(template.IPAddresses, address.AsSlice())
			continue
		}
		template.DNSNames = append(template.DNSNames, host)
	}

	certificate, err := sign(template, a.certificate, key, a.key, lifetime)
	if err != nil {
		return Signed{}, err
	}
	return encode(certificate, key)
}

// sign makes a certificate from a template: for key, and signed with by, which is the key of
// parent.
func sign(template, parent *x509.Certificate, key, by *ecdsa.PrivateKey, lifetime time.Duration) (*x509.Certificate,
	error) {
	// Serial numbers must be unique. Random ones are, without a record of those given before.
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}

	template.SerialNumber = serial
	template.NotBefore = time.Now().Add(yesterday)
	template.NotAfter = time.Now().Add(lifetime)
	raw, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), by)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(raw)
}

func encode(certificate *x509.Certificate, key *ecdsa.PrivateKey) (Signed, error) {
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Signed{}, err
	}
	return Signed{
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw}),
	}, nil
}
