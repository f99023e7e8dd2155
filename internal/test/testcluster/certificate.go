package testcluster

import (
	"crypto/tls"
	"fmt"
	"net"
	"testing"
)

// AwaitCertificate waits until the listener at addr shows new connections the certificate that a
// PEM file has beside its key.
func AwaitCertificate(t testing.TB, addr string, client *tls.Config, file string) {
	t.Helper()
	want, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}

	Eventually(t, patience, func() error {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: patience}, "tcp", addr, client)
		if err != nil {
			return err
		}
		defer conn.Close()

		served := conn.ConnectionState().PeerCertificates[0].SerialNumber
		if served.Cmp(want.Leaf.SerialNumber) != 0 {
			return fmt.Errorf("%s serves the certificate %x, and %s has %x", addr, served, file, want.Leaf.SerialNumber)
		}
		return nil
	})
}
