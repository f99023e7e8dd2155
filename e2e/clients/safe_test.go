//go:build e2e

package clients

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// A protection is how clients prove to a site who they are.
type protection string

const (
	byPassword    protection = "SCRAM"
	byToken       protection = "OAUTHBEARER"
	byCertificate protection = "certificates"
)

// cannot lists the clients that have no way to prove it, or none without code of one's own.
var cannot = map[protection][]string{byToken: {"kafka-go", "kcat"}}

// A safety is what it takes to reach brokers that encrypt, and let in only whom they know.
type safety struct {
	certs       string      // directory
	environment []string    // of client programs
	tls         *tls.Config // of the test's own connections
	options     []kgo.Opt   // of franz-go
	cluster     []testcluster.ClusterOption
}

// secure makes certificates and a user, with the commands that operators have, and what a cluster
// of n brokers needs to use them.
func secure(t *testing.T, n int, by protection) *safety {
	t.Helper()
	s := &safety{certs: filepath.Join(t.TempDir(), "certs")}
	own := s.certifyBrokers(t)
	trusted := filepath.Join(s.certs, "ca.pem")
	text, err := os.ReadFile(trusted)
	if err != nil {
		t.Fatal(err)
	}
	s.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	s.tls.RootCAs.AppendCertsFromPEM(text)
	s.environment = []string{"KAFKA_CA=" + trusted}

	postgres := testpg.Server(t)
	varve(t, "wonder land\n", "security", "user", "create", "alice", "--url", postgres.URL())
	set := map[string]string{"listener.security.protocol.map": "SAFE:SASL_SSL", "ssl.keystore.location": own,
		"ssl.truststore.location": trusted, "sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN",
		"listener.name.safe.scram-sha-512.sasl.jaas.config": scramModule}
	switch by {
	case byPassword:
		s.environment = append(s.environment, "KAFKA_USER=alice", "KAFKA_PASSWORD=wonder land")
		s.options = append(s.options, kgo.SASL(scram.Auth{User: "alice", Pass: "wonder land"}.AsSha512Mechanism()))
	case byToken:
		keys, token := provide(t)
		set["sasl.enabled.mechanisms"] += ",OAUTHBEARER"
		set["sasl.oauthbearer.jwks.endpoint.url"] = keys
		set["sasl.oauthbearer.expected.issuer"] = issuer
		set["sasl.oauthbearer.expected.audience"] = audience
		s.environment = append(s.environment, "KAFKA_TOKEN="+token)
		s.options = append(s.options, kgo.SASL(oauth.Auth{Token: token}.AsMechanism()))
	case byCertificate:
		set["listener.security.protocol.map"] = "SAFE:SSL"
		set["ssl.client.auth"] = "required"
		varve(t, "", "certs", s.certs, "--name", "alice")
		hers := filepath.Join(s.certs, "alice.pem")
		s.environment = append(s.environment, "KAFKA_CERTIFICATE="+hers)
		pair, err := tls.LoadX509KeyPair(hers, hers)
		if err != nil {
			t.Fatal(err)
		}
		s.tls.Certificates = []tls.Certificate{pair}
	}

	s.options = append(s.options, kgo.DialTLSConfig(s.tls))
	s.cluster = append(s.cluster, testcluster.Postgres(postgres))
	for name, value := range set {
		s.cluster = append(s.cluster, testcluster.Set(name, value))
	}
	for id := range n {
		s.cluster = append(s.cluster, testcluster.SetBroker(id+1, "listeners", "SAFE://"+testcluster.FreeAddress(t)))
	}
	return s
}

// scramModule is how brokers and Java's clients log in.
const scramModule = `org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" ` +
	`password="wonder land";`

// certifyBrokers makes a certificate for the brokers, in place of the one that they have, and
// returns its file.
func (s *safety) certifyBrokers(t *testing.T) string {
	t.Helper()
	varve(t, "", "certs", s.certs, "127.0.0.1")
	return filepath.Join(s.certs, "127.0.0.1.pem")
}

// properties are the settings of Java's clients that log in with SCRAM, each with a prefix.
func (s *safety) properties(prefix string) string {
	var b strings.Builder
	for _, line := range []string{"security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512",
		"sasl.jaas.config=" + scramModule, "ssl.truststore.type=PEM",
		"ssl.truststore.location=" + filepath.Join(s.certs, "ca.pem")} {
		fmt.Fprintf(&b, "%s%s\n", prefix, line)
	}
	return b.String()
}

// files writes the settings of Kafka's tools, whose path it returns, and of kcat, which finds them
// by itself.
func (s *safety) files(t *testing.T) string {
	t.Helper()
	ofTools := filepath.Join(t.TempDir(), "client.properties")
	ofKcat := filepath.Join(t.TempDir(), "kcat.conf")
	for path, text := range map[string]string{ofTools: s.properties(""), ofKcat: "security.protocol=SASL_SSL\n" +
		"sasl.mechanism=PLAIN\nsasl.username=alice\nsasl.password=wonder land\nssl.ca.location=" +
		filepath.Join(s.certs, "ca.pem") + "\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("KCAT_CONFIG", ofKcat)
	return ofTools
}

// varve runs a command of the binary.
func varve(t *testing.T, input string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testcluster.Binary(t), args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("varve %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

const issuer, audience = "https://id.test", "varve"

// provide runs a provider of tokens on loopback. It returns where its keys are, and a token of
// alice.
func provide(t *testing.T) (keys, token string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	own := jose.JSONWebKey{Key: key, KeyID: "one", Algorithm: string(jose.ES256), Use: "sig"}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{own.Public()}})
	}))
	t.Cleanup(provider.Close)

	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: own}, nil)
	if err != nil {
		t.Fatal(err)
	}
	claims := fmt.Sprintf(`{"iss":%q,"aud":%q,"sub":"alice","iat":%d,"exp":%d}`, issuer, audience,
		time.Now().Unix(), time.Now().Add(time.Hour).Unix())
	signed, err := signer.Sign([]byte(claims))
	if err == nil {
		token, err = signed.CompactSerialize()
	}
	if err != nil {
		t.Fatal(err)
	}
	return provider.URL, token
}
