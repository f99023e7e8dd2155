package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// CheckNext returns an error if settings cannot take the place of those in force. It changes
// nothing. As in Kafka (SslFactory), the new certificate must have the owner and all names of the
// old one: clients connect by the names, and other brokers may know this one by the owner.
// betweenBrokers says that brokers reach each other here. Then the truststore of next has to trust
// its certificate, because the other brokers have the same authorities.
func (t *TLS) CheckNext(next TLSConfig, betweenBrokers bool) error {
	// The file in force may have been replaced a moment ago. current takes that up first, so that
	// the new certificate is compared with the one that clients see.
	t.current()
	t.mu.Lock()
	old := t.mu.leaf
	cfg := t.mu.cfg
	t.mu.Unlock()
	if reflect.DeepEqual(next, cfg) { // it is another listener that changes
		return nil
	}

	if betweenBrokers {
		if err := next.CheckBetweenBrokers(); err != nil {
			return err
		}
	}
	identity, err := next.identity()
	if err != nil {
		return err
	}
	trusted, err := next.trusted()
	if err != nil {
		return err
	}

	switch {
	case identity == nil && old == nil:
		return nil
	case identity == nil:
		return errors.New("ssl.keystore.location: it is empty, and the listener needs a certificate")
	}
	err = checkDates(identity.Leaf)
	if err == nil && old != nil {
		err = checkSuccessor(old, identity.Leaf)
	}
	if err == nil && betweenBrokers {
		err = next.checkTrust(identity, trusted)
	}
	if err != nil {
		return fmt.Errorf("ssl.keystore.location: %s: %w", next.KeystoreLocation, err)
	}
	return nil
}

// checkSuccessor returns an error if a certificate lacks the owner or a name of the old one.
func checkSuccessor(old, next *x509.Certificate) error {
	if next.Subject.String() != old.Subject.String() {
		return fmt.Errorf("the owner of the certificate is %q, and that of the one in force %q", next.Subject,
			old.Subject)
	}
	names := namesOf(next)
	for _, name := range namesOf(old) {
		if !slices.Contains(names, name) {
			return fmt.Errorf("the certificate lacks the name %s, which the one in force has", name)
		}
	}
	return nil
}

// checkDates returns an error if a certificate is not valid at this time.
func checkDates(c *x509.Certificate) error {
	now := time.Now()
	switch {
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate expired at %s", c.NotAfter.UTC().Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", c.NotBefore.UTC().Format(time.RFC3339))
	}
	return nil
}

// checkTrust returns an error if a broker with these authorities would refuse the certificate of
// another one. Brokers show it as servers and, if clients are asked for one, as clients.
func (c *TLSConfig) checkTrust(identity *tls.Certificate, trusted *x509.CertPool) error {
	between := x509.NewCertPool()
	for _, raw := range identity.Certificate[1:] {
		signer, err := x509.ParseCertificate(raw)
		if err != nil {
			return err
		}
		between.AddCert(signer)
	}

	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if c.asksForCertificates() {
		usages = append(usages, x509.ExtKeyUsageClientAuth)
	}
	for _, usage := range usages {
		_, err := identity.Leaf.Verify(x509.VerifyOptions{Roots: trusted, Intermediates: between,
			KeyUsages: []x509.ExtKeyUsage{usage}})
		if err != nil {
			return fmt.Errorf("with this truststore, other brokers would not trust the certificate: %w", err)
		}
	}
	return nil
}

// namesOf returns the hosts that a certificate is for.
func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, address := range c.IPAddresses {
		names = append(names, address.String())
	}
	return names
}
