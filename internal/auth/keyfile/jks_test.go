package keyfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeystoresOfKeytool(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, storePassword, keyPassword, want string }{
		{"chain-trusts-clients.jks", "secret", "", "broker, 2 certificates"},
		{"chain-trusts-clients.jks", "secret", "secret", "broker, 2 certificates"},
		{"own-key-password.jks", "secret", "schlüssel", "broker, 2 certificates"},
		{"own-key-password.jks", "secret", "", "ssl.key.password is not set"},
		{"own-key-password.jks", "secret", "wrong", "ssl.key.password is not its password"},
		{"own-key-password.jks", "wrong", "schlüssel", "ssl.keystore.password is not its password"},
		{"own-key-password.jks", "пароль", "", "outside of Latin-1"},
		{"trusts-ca.jks", "secret", "", "it may be the truststore"},
	} {
		pair, err := KeyPair(c.file, []byte(read(t, c.file)), c.storePassword, c.keyPassword)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s, %d certificates", pair.Leaf.Subject.CommonName, len(pair.Certificate))
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestTruststoresOfKeytool(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, password, want string }{
		{"trusts-ca.jks", "secret", "[ca] <nil>"},
		{"trusts-ca.jks", "", "[ca] <nil>"},
		{"trusts-ca.jks", "wrong", "[] ssl.truststore.password is not its password"},
		{"chain-trusts-clients.jks", "secret", "[broker clients] <nil>"}, // and not the authority of the chain
		{"pkcs12-trusts-ca.jks", "secret", "[ca] <nil>"},
		{"pkcs12-trusts-ca.jks", "", "[] ssl.truststore.password is not set"},
		{"no-password.p12", "", "[ca] <nil>"},
		{"no-password.p12", "changeit", "[ca] <nil>"},
	} {
		all, err := Certificates(c.file, []byte(read(t, c.file)), c.password)
		var names []string
		for _, certificate := range all {
			names = append(names, certificate.Subject.CommonName)
		}
		if got := fmt.Sprint(names, err); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// TestJKSThatIsCutOff: without a password, nothing but the end of the file shows that it is whole.
func TestJKSThatIsCutOff(t *testing.T) {
	t.Parallel()
	whole := []byte(read(t, "chain-trusts-clients.jks"))
	for size := range len(whole) {
		if _, err := Certificates("f", whole[:size], ""); err == nil {
			t.Fatalf("%d of %d bytes are accepted", size, len(whole))
		}
	}
}
