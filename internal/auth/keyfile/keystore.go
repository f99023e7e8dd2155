package keyfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

// ErrNoKey says that a keystore has only certificates.
var ErrNoKey = errors.New("there is no private key: put it into the same file, or on a broker set " +
	"varve.ssl.key.location")

// KeyPair returns the private key in data with its certificate chain, which may be in any order.
// storePassword opens PKCS12 or JKS, and keyPassword an encrypted key in PEM or JKS. name is the
// file's, for commands that errors suggest.
func KeyPair(name string, data []byte, storePassword, keyPassword string) (*tls.Certificate, error) {
	if isJKS(data) {
		return keyPairInJKS(data, storePassword, keyPassword)
	}
	if isBinary(data) {
		key, first, others, err := pkcs12.DecodeChain(data, storePassword)
		if err != nil {
			return nil, explainPKCS12(data, err, "ssl.keystore.password")
		}
		return pair(key, slices.Insert(others, 0, first))
	}

	blocks, err := textBlocks(name, data)
	if err != nil {
		return nil, err
	}
	return pairBlocks(blocks, keyPassword)
}

// SplitKeyPair is KeyPair for a chain and a key in two PEM files. name is that of the key's file.
func SplitKeyPair(name string, chain, key []byte, keyPassword string) (*tls.Certificate, error) {
	if isBinary(key) {
		return nil, errors.New("it is not PEM: convert it with openssl pkey -inform der")
	}
	keyBlocks, err := textBlocks(name, key)
	if err != nil {
		return nil, err
	}
	blocks, err := textBlocks("", chain)
	if err != nil {
		return nil, err
	}
	certificate, err := pairBlocks(append(blocks, keyBlocks...), keyPassword)
	if errors.Is(err, ErrNoKey) {
		return nil, errors.New("neither file has a private key")
	}
	return certificate, err
}

func pairBlocks(blocks []*pem.Block, keyPassword string) (_ *tls.Certificate, err error) {
	var key crypto.PrivateKey
	var chain []*x509.Certificate
	for _, block := range blocks {
		switch block.Type {
		case "CERTIFICATE":
			if chain, err = appendToChain(chain, block.Bytes); err != nil {
				return nil, err
			}
		case "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "ENCRYPTED PRIVATE KEY":
			if key, err = parseKey(block, keyPassword); err != nil {
				return nil, err
			}
		case "EC PARAMETERS", "DH PARAMETERS": // openssl writes them beside a key
		default:
			return nil, fmt.Errorf("PEM block %q is neither a certificate nor a private key for TLS", block.Type)
		}
	}
	return pair(key, chain)
}

func appendToChain(chain []*x509.Certificate, der []byte) ([]*x509.Certificate, error) {
	c, err := x509.ParseCertificate(der)
	if err != nil && len(chain) == 0 {
		return nil, fmt.Errorf("the first certificate cannot be used: %w", err)
	}
	if err != nil { // clients may accept an authority that Go does not
		c = &x509.Certificate{Raw: der}
	}
	return append(chain, c), nil
}

// pair puts the key's own certificate first, and each issuer after what it has signed.
func pair(key crypto.PrivateKey, chain []*x509.Certificate) (*tls.Certificate, error) {
	signer, canSign := key.(crypto.Signer)
	switch {
	case len(chain) == 0:
		return nil, errors.New("there is no certificate: key and certificate belong in one file")
	case key == nil:
		return nil, ErrNoKey
	case !canSign:
		return nil, errors.New("the private key cannot sign")
	}

	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	next := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if next < 0 {
		return nil, errors.New("the private key does not belong to any of the certificates")
	}
	result := &tls.Certificate{PrivateKey: key, Leaf: chain[next]}
	for len(chain) > 0 {
		last := chain[next]
		result.Certificate = append(result.Certificate, last.Raw)
		chain = slices.Delete(chain, next, next+1)
		next = max(0, slices.IndexFunc(chain, func(c *x509.Certificate) bool { return issuedBy(last, c) }))
	}
	return result, nil
}

// issuedBy compares names only.
func issuedBy(c, issuer *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, issuer.RawSubject) }

// explainPKCS12 says why a binary file was not read. setting is the one with its password.
func explainPKCS12(data []byte, err error, setting string) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return fmt.Errorf("%s is not its password", setting)
	}
	if _, err := x509.ParseCertificate(data); err == nil {
		return errors.New("it is a certificate in DER, without a key: convert it with openssl x509 -inform der")
	}
	if _, err := parsePlainKey(data, errKeyDamaged); err == nil {
		return errors.New("it is a key in DER, without a certificate: convert it with openssl pkey -inform der")
	}
	return fmt.Errorf("it is damaged, or a kind of PKCS12 that is not supported (%w): convert it to PEM with "+
		"openssl pkcs12", err)
}
