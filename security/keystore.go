package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"varve/internal/auth/keyfile"
	"varve/internal/base/textinput"
)

// identity returns the broker's certificate with its key, and nil if no setting names one.
func (c *TLSConfig) identity() (*tls.Certificate, error) {
	if c.KeystoreCertificateChain != "" || c.KeystoreKey != "" {
		certificate, err := keyfile.KeyPair("", []byte(c.KeystoreCertificateChain+"\n"+c.KeystoreKey), "",
			c.KeyPassword)
		if err != nil {
			return nil, fmt.Errorf("ssl.keystore.certificate.chain and ssl.keystore.key: %w", err)
		}
		return certificate, nil
	}
	if c.KeystoreLocation == "" {
		return nil, nil
	}

	raw, err := textinput.ReadBytes(c.KeystoreLocation)
	if err != nil {
		return nil, fmt.Errorf("ssl.keystore.location: %w", err)
	}

	certificate, err := keyfile.KeyPair(c.KeystoreLocation, raw, c.KeystorePassword, c.KeyPassword)
	if errors.Is(err, keyfile.ErrNoKey) && c.KeyLocation != "" {
		return c.withKeyFile(raw)
	}
	if err != nil {
		return nil, fmt.Errorf("ssl.keystore.location: %s: %w", c.KeystoreLocation, err)
	}
	return certificate, nil
}

// withKeyFile pairs a chain in PEM with the key at KeyLocation.
func (c *TLSConfig) withKeyFile(chain []byte) (*tls.Certificate, error) {
	key, err := textinput.ReadBytes(c.KeyLocation)
	if err != nil {
		return nil, fmt.Errorf("varve.ssl.key.location: %w", err)
	}
	certificate, err := keyfile.SplitKeyPair(c.KeyLocation, chain, key, c.KeyPassword)
	if err != nil {
		return nil, fmt.Errorf("varve.ssl.key.location: %s, for %s: %w", c.KeyLocation, c.KeystoreLocation, err)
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
		pool, err := keyfile.Pool("", []byte(c.TruststoreCertificates), "")
		if err != nil {
			return nil, fmt.Errorf("ssl.truststore.certificates: %w", err)
		}
		return pool, nil
	}
	if c.TruststoreLocation == "" {
		return nil, nil
	}

	raw, err := textinput.ReadBytes(c.TruststoreLocation)
	if err != nil {
		return nil, fmt.Errorf("ssl.truststore.location: %w", err)
	}

	pool, err := keyfile.Pool(c.TruststoreLocation, raw, c.TruststorePassword)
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
