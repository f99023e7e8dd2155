package security

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// identity returns the broker's certificate with its key, and nil if no setting names one.
func (c *TLSConfig) identity() (*tls.Certificate, error) {
	if c.KeystoreCertificateChain != "" || c.KeystoreKey != "" {
		certificate, err := pair([]byte(c.KeystoreCertificateChain+"\n"+c.KeystoreKey), c.KeyPassword)
		if err != nil {
			return nil, fmt.Errorf("ssl.keystore.certificate.chain and ssl.keystore.key: %w", err)
		}
		return certificate, nil
	}
	if c.KeystoreLocation == "" {
		return nil, nil
	}

	raw, err := os.ReadFile(c.KeystoreLocation)
	if err != nil {
		return nil, fmt.Errorf("ssl.keystore.location: %w", err)
	}

	var certificate *tls.Certificate
	switch kindOf(raw) {
	case isPEM:
		certificate, err = pair(raw, c.KeyPassword)
	case isJKS:
		err = convertJKS(c.KeystoreLocation)
	default:
		certificate, err = pairOfPKCS12(raw, c.KeystorePassword)
	}
	if err != nil {
		return nil, fmt.Errorf("ssl.keystore.location: %s: %w", c.KeystoreLocation, err)
	}
	return certificate, nil
}

// trusted returns the authorities that may sign the certificates of peers, or nil for those that
// the system trusts.
func (c *TLSConfig) trusted() (*x509.CertPool, error) {
	// Everybody can get a certificate from an authority that the system trusts.
	if c.asksForCertificates() && !c.hasTruststore() {
		return nil, fmt.Errorf("ssl.client.auth is %s, and there is no truststore, so a certificate of any public "+
			"authority would let a client in: set ssl.truststore.location to the authority of your clients",
			c.ClientAuth)
	}

	if c.TruststoreCertificates != "" {
		pool, err := poolOf([]byte(c.TruststoreCertificates))
		if err != nil {
			return nil, fmt.Errorf("ssl.truststore.certificates: %w", err)
		}
		return pool, nil
	}
	if c.TruststoreLocation == "" {
		return nil, nil
	}

	raw, err := os.ReadFile(c.TruststoreLocation)
	if err != nil {
		return nil, fmt.Errorf("ssl.truststore.location: %w", err)
	}

	var pool *x509.CertPool
	switch kindOf(raw) {
	case isPEM:
		pool, err = poolOf(raw)
	case isJKS:
		err = convertJKS(c.TruststoreLocation)
	default:
		pool, err = poolOfPKCS12(raw, c.TruststorePassword)
	}
	if err != nil {
		return nil, fmt.Errorf("ssl.truststore.location: %s: %w", c.TruststoreLocation, err)
	}
	return pool, nil
}

// hasTruststore returns true if the settings name the authorities that are trusted.
func (c *TLSConfig) hasTruststore() bool {
	return c.TruststoreLocation != "" || c.TruststoreCertificates != ""
}

// asksForCertificates returns true if clients may or must show a certificate.
func (c *TLSConfig) asksForCertificates() bool {
	return c.ClientAuth == "requested" || c.ClientAuth == "required"
}

// CheckBetweenBrokers returns an error if a broker that connects with these settings would take any
// owner of a public certificate for another broker.
func (c *TLSConfig) CheckBetweenBrokers() error {
	if c.AnyHostName && !c.hasTruststore() {
		return errors.New("ssl.endpoint.identification.algorithm is empty, and there is no truststore, so a " +
			"certificate of any public authority would pass for a broker's: set ssl.truststore.location to the " +
			"authority of your brokers, or ssl.endpoint.identification.algorithm=https")
	}
	return nil
}

// kind is the format of a keystore. Its content tells it, whatever ssl.keystore.type says: files
// are renamed, and Kafka's default type is not what keytool writes any more.
type kind int

const (
	isPKCS12 kind = iota
	isPEM
	isJKS
)

func kindOf(raw []byte) kind {
	switch {
	case bytes.HasPrefix(raw, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return isJKS
	case bytes.Contains(raw, []byte("-----BEGIN ")):
		return isPEM
	}
	return isPKCS12
}

// convertJKS returns the error for a format that only Java reads, with the command that converts
// it.
func convertJKS(path string) error {
	return fmt.Errorf("JKS is not read: convert it with keytool -importkeystore -srckeystore %s -destkeystore "+
		"%s.p12 -deststoretype pkcs12", path, path)
}

// pair returns the certificates of a PEM text, the owner's first, with the key that the text has.
func pair(text []byte, password string) (*tls.Certificate, error) {
	certificate := &tls.Certificate{}

	// Tools write the key before or behind the certificates, so both orders are taken.
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			break
		}
		switch block.Type {
		case "CERTIFICATE":
			certificate.Certificate = append(certificate.Certificate, block.Bytes)
		case "EC PARAMETERS": // openssl writes them before a key, which names its curve itself
		default:
			key, err := keyOf(block, password)
			if err != nil {
				return nil, err
			}
			certificate.PrivateKey = key
		}
	}
	return complete(certificate)
}

// keyOf returns the private key of a PEM block.
func keyOf(block *pem.Block, password string) (crypto.PrivateKey, error) {
	switch block.Type {
	case "PRIVATE KEY":
		return x509.ParsePKCS8PrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(block.Bytes)
	case "ENCRYPTED PRIVATE KEY":
		key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
		if err != nil {
			return nil, errors.New("the private key is encrypted, and ssl.key.password is not its password")
		}
		return key, nil
	}
	return nil, fmt.Errorf("PEM block %q is neither a certificate nor a private key", block.Type)
}

// complete checks that a certificate and its key belong together.
func complete(c *tls.Certificate) (*tls.Certificate, error) {
	switch {
	case len(c.Certificate) == 0:
		return nil, errors.New("there is no certificate")
	case c.PrivateKey == nil:
		return nil, errors.New("there is no private key")
	}

	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		return nil, err
	}
	c.Leaf = leaf

	// Without this check, a key of another certificate would show only when clients fail to
	// connect.
	type public interface{ Equal(crypto.PublicKey) bool }
	signer, ok := c.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, errors.New("the private key cannot sign")
	}
	if own, ok := signer.Public().(public); !ok || !own.Equal(leaf.PublicKey) {
		return nil, errors.New("the private key does not belong to the first certificate")
	}
	return c, nil
}

func pairOfPKCS12(raw []byte, password string) (*tls.Certificate, error) {
	key, leaf, others, err := pkcs12.DecodeChain(raw, password)
	if err != nil {
		return nil, explainPKCS12(err, "ssl.keystore.password")
	}

	certificate := &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key}
	for _, other := range others {
		certificate.Certificate = append(certificate.Certificate, other.Raw)
	}
	return complete(certificate)
}

func poolOfPKCS12(raw []byte, password string) (*x509.CertPool, error) {
	trusted, err := pkcs12.DecodeTrustStore(raw, password)
	if err != nil {
		return nil, explainPKCS12(err, "ssl.truststore.password")
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		pool.AddCert(c)
	}
	return pool, nil
}

// explainPKCS12 names the setting that has the wrong password.
func explainPKCS12(err error, password string) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return fmt.Errorf("%s is not its password", password)
	}
	return fmt.Errorf("neither PEM nor PKCS12: %w", err)
}

// poolOf returns the certificates of a PEM text.
func poolOf(text []byte) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New("there is no certificate")
	}
	return pool, nil
}
