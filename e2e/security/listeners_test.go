//go:build e2e

package security

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"software.sslmate.com/src/go-pkcs12"

	"varve/internal/test/testcluster"
)

// A keystore is a certificate of the brokers with its key, in two files.
type keystore struct{ pem, pkcs12 string }

// makeKeystore makes another certificate for the brokers. It writes over neither the one that they
// have as PEM, nor another keystore. The authority is the same.
func (f *fortress) makeKeystore(password string) keystore {
	f.t.Helper()
	dir := f.t.TempDir()
	for _, name := range []string{"ca.pem", "ca.key"} {
		if err := os.Link(filepath.Join(f.certs, name), filepath.Join(dir, name)); err != nil {
			f.t.Fatal(err)
		}
	}
	f.varve("", "certs", dir, "127.0.0.1")

	made := keystore{pem: filepath.Join(dir, "127.0.0.1.pem"), pkcs12: filepath.Join(dir, "127.0.0.1.p12")}
	pair := f.load(made.pem)
	data, err := pkcs12.Modern.Encode(pair.PrivateKey, pair.Leaf, nil, password)
	if err == nil {
		err = os.WriteFile(made.pkcs12, data, 0o600)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	return made
}

// load reads a file that `varve certs` has written.
func (f *fortress) load(path string) tls.Certificate {
	f.t.Helper()
	pair, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		f.t.Fatal(err)
	}
	return pair
}

// renewOnDisk replaces the file of the listener SAFE. The brokers that run serve the new one.
func (f *fortress) renewOnDisk() {
	f.t.Helper()
	for id := 1; id <= 3; id++ {
		if f.Broker(id).Up() { // it has served the old one
			testcluster.AwaitCertificate(f.t, f.Address(id), f.trust(), f.ownCertificate())
		}
	}

	f.varve("", "certs", f.certs, "127.0.0.1")
	for id := 1; id <= 3; id++ {
		if f.Broker(id).Up() {
			testcluster.AwaitCertificate(f.t, f.Address(id), f.trust(), f.ownCertificate())
		}
	}
}

// renewByTool has kafka-configs give the listener SAFE of broker 1 another keystore. That broker
// serves it, and the others keep theirs.
func (f *fortress) renewByTool() {
	f.t.Helper()
	next := f.makeKeystore(nextKeystorePassword)
	const prefix = "listener.name.safe.ssl.keystore."
	settings := fmt.Sprintf("%[1]slocation=%[2]s,%[1]stype=PKCS12,%[1]spassword=%[3]s", prefix, next.pkcs12,
		nextKeystorePassword)
	if out, err := f.kafka("admin", adminPassword, "", "kafka.admin.ConfigCommand", "--alter", "--entity-type",
		"brokers", "--entity-name", "1", "--add-config", settings); err != nil {
		f.t.Fatalf("another keystore: %v\n%s", err, out)
	}

	testcluster.AwaitCertificate(f.t, f.Address(1), f.trust(), next.pem)
	for id := 2; id <= 3; id++ {
		testcluster.AwaitCertificate(f.t, f.Address(id), f.trust(), f.ownCertificate())
	}
}

// checkOtherListener has alice come to the listener MUTUAL, with a certificate in place of her
// password. She is sent to that listener of each broker, and has the same rights there.
func (f *fortress) checkOtherListener(ctx context.Context) {
	f.t.Helper()
	f.varve("", "certs", f.certs, "--name", "alice")
	hers := f.trust()
	hers.Certificates = []tls.Certificate{f.load(filepath.Join(f.certs, "alice.pem"))}
	alice, err := kgo.NewClient(kgo.SeedBrokers(f.mutual[0]), kgo.DialTLSConfig(hers))
	if err != nil {
		f.t.Fatal(err)
	}
	defer alice.Close()

	f.checkAdvertised(ctx, alice, f.mutual)
	f.checkAdvertised(ctx, f.client("alice", alicePassword), f.safe)

	if err := alice.ProduceSync(ctx, &kgo.Record{Topic: "orders.eu"}).FirstErr(); err != nil {
		f.t.Errorf("alice writes by her certificate: %v", err)
	}
	err = alice.ProduceSync(ctx, &kgo.Record{Topic: "salaries"}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		f.t.Errorf("alice writes by her certificate to a topic that is not hers: %v", err)
	}
}

// checkAdvertised wants a client to be told these addresses of the brokers, and no others.
func (f *fortress) checkAdvertised(ctx context.Context, client *kgo.Client, want []string) {
	f.t.Helper()
	testcluster.Eventually(f.t, patience, func() error {
		answer, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
		if err != nil {
			return err
		}
		told := make([]string, len(want))
		for _, b := range answer.Brokers {
			told[b.NodeID-1] = fmt.Sprintf("%s:%d", b.Host, b.Port)
		}
		if !slices.Equal(told, want) {
			return fmt.Errorf("the brokers are said to be at %q, not at %q", told, want)
		}
		return nil
	})
}
