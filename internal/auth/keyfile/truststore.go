package keyfile

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// oidJavaTrusted is the attribute by which keytool marks a trusted certificate in PKCS12.
const oidJavaTrusted = "2.16.840.1.113894.746875.1.1"

var errNotMarked = errors.New("it is PKCS12 with authorities that are not marked as trusted, which Java ignores " +
	"too: add them with keytool -importcert, or name a PEM file")

// Pool returns Certificates as a pool.
func Pool(name string, data []byte, password string) (*x509.CertPool, error) {
	all, err := Certificates(name, data, password)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool, nil
}

// Certificates returns those of a truststore in PEM, DER, PKCS12 or JKS, which password opens.
// Only the last two may have none. name is the file's, for commands that errors suggest.
func Certificates(name string, data []byte, password string) ([]*x509.Certificate, error) {
	if isJKS(data) {
		return trustedInJKS(data, password)
	}
	if isBinary(data) {
		if all, err := x509.ParseCertificates(data); err == nil {
			return all, nil
		}
		return trustedInPKCS12(data, password)
	}

	blocks, err := textBlocks(name, data)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	whyNone := fmt.Errorf("there is no certificate, but a PEM block %q", blocks[0].Type)
	for _, block := range blocks {
		if block.Type != "CERTIFICATE" {
			continue
		}
		// Bundles have old authorities that Go refuses, for a negative serial number for example.
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			whyNone = fmt.Errorf("the certificate cannot be used: %w", err)
			continue
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, whyNone
	}
	return all, nil
}

// trustedInPKCS12 returns what Java trusts: marked certificates, and a key's own one. The rest of
// that key's chain is left out, because it may be a public authority's, which signs for everybody.
func trustedInPKCS12(data []byte, password string) ([]*x509.Certificate, error) {
	all, err := pkcs12.DecodeTrustStore(data, password)
	if err != nil && strings.Contains(err.Error(), "no MAC in data") { // Java ignores a password that is not needed
		all, err = pkcs12.DecodeTrustStore(data, "")
	}
	if err == nil {
		return all, nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) && password == "" {
		return nil, errors.New("ssl.truststore.password is not set: this is PKCS12, which needs it, also in Java")
	}
	if strings.Contains(err.Error(), "not marked as trusted") {
		return nil, errNotMarked
	}
	_, leaf, others, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return nil, explainPKCS12(data, err, "ssl.truststore.password")
	}

	// The library tells that a keystore has marks only by this error, and not where they are.
	//lint:ignore SA1019 its blocks are not used
	_, err = pkcs12.ToPEM(data, password)
	if len(others) > 0 && (err == nil || !strings.Contains(err.Error(), oidJavaTrusted)) {
		return nil, errNotMarked
	}
	// keytool writes the chain first, and then the marked ones, even those that are in the chain.
	for last := leaf; len(others) > 1 && !issuedBy(last, last) && issuedBy(last, others[0]); others = others[1:] {
		last = others[0]
	}
	return append(others, leaf), nil
}
