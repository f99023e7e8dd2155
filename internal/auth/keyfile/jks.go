package keyfile

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
)

func isJKS(data []byte) bool { return bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}) }

// isWrongDigest tells a wrong password. The library exports no such error.
func isWrongDigest(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "got invalid digest")
}

// jksPassword returns a password as the library wants it: it takes each byte for one of Java's characters.
func jksPassword(password, setting string) ([]byte, error) {
	latin1, err := charmap.ISO8859_1.NewEncoder().Bytes([]byte(password))
	if err != nil {
		return nil, fmt.Errorf("%s has characters outside of Latin-1, with which JKS is not read: change it with "+
			"keytool", setting)
	}
	return latin1, nil
}

// loadJKS reads a store. Its password, which setting names, only proves that nobody has changed it. As in Java, that is
// not checked without one.
func loadJKS(data []byte, password, setting string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	secret, err := jksPassword(password, setting)
	if err != nil {
		return store, err
	}

	in := bytes.NewReader(data)
	err = store.Load(in, secret)
	if isWrongDigest(err) && password == "" {
		entries := data[:len(data)-in.Len()-sha1.Size]
		err = store.Load(bytes.NewReader(withEmptyPassword(entries)), nil)
	}

	switch {
	case err == nil:
		return store, nil
	case isWrongDigest(err):
		return store, fmt.Errorf("%s is not its password, or it is damaged", setting)
	default:
		return store, fmt.Errorf("it is JKS, but damaged (%w): copy it again", err)
	}
}

// withEmptyPassword returns a store with these entries, and the digest that an empty password gives them. The library
// cannot skip its check.
func withEmptyPassword(entries []byte) []byte {
	const salt = "Mighty Aphrodite" // a constant of the format
	digest := sha1.Sum(slices.Concat([]byte(salt), entries))
	return slices.Concat(entries, digest[:])
}

func keyPairInJKS(data []byte, storePassword, keyPassword string) (*tls.Certificate, error) {
	store, err := loadJKS(data, storePassword, "ssl.keystore.password")
	if err != nil {
		return nil, err
	}
	aliases := slices.DeleteFunc(store.Aliases(), func(alias string) bool { return !store.IsPrivateKeyEntry(alias) })
	switch {
	case len(aliases) == 0:
		return nil, errors.New("there is no private key: it may be the truststore")
	case len(aliases) > 1:
		return nil, fmt.Errorf("it has several keys, %q: leave only one, with keytool -delete -alias", aliases)
	}

	secret, err := jksPassword(cmp.Or(keyPassword, storePassword), "ssl.key.password")
	if err != nil {
		return nil, err
	}
	entry, err := store.GetPrivateKeyEntry(aliases[0], secret)
	switch {
	case isWrongDigest(err) && keyPassword == "":
		return nil, errors.New("the private key has a password of its own, and ssl.key.password is not set")
	case isWrongDigest(err):
		return nil, errKeyPassword
	case err != nil:
		return nil, errKeyDamaged
	}

	key, err := parsePlainKey(entry.PrivateKey, errKeyDamaged)
	if err != nil {
		return nil, err
	}
	var chain []*x509.Certificate
	for _, c := range entry.CertificateChain {
		if chain, err = appendToChain(chain, c.Content); err != nil {
			return nil, err
		}
	}
	return pair(key, chain)
}

// trustedInJKS returns what Java trusts: certificates that are entries of their own, and the first of each key's chain.
func trustedInJKS(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := loadJKS(data, password, "ssl.truststore.password")
	if err != nil {
		return nil, err
	}

	var all []*x509.Certificate
	var unusable error
	for _, alias := range store.Aliases() {
		var der []byte
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			der = entry.Certificate.Content
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			der = chain[0].Content
		}

		// Java's own truststore has old authorities that Go refuses.
		c, err := x509.ParseCertificate(der)
		if err != nil {
			unusable = fmt.Errorf("the certificate %q cannot be used: %w", alias, err)
			continue
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, unusable
	}
	return all, nil
}
