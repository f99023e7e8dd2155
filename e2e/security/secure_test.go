//go:build e2e

package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// patience is how long something may take for which nothing promises a time.
const patience = 30 * time.Second

// A fortress is a cluster whose listeners encrypt, and let in only whom they know.
type fortress struct {
	*testcluster.Cluster
	t       *testing.T
	certs   string   // directory
	safe    []string // addresses of the listener SAFE, which asks for a login
	mutual  []string // addresses of the listener MUTUAL, which asks for a certificate
	secrets []string // that nobody may be shown
}

// build makes certificates and the brokers' user with the commands that operators have, and starts
// three brokers. They reach each other by their second listener. On the first one they would be the
// owner of their certificate, who has no rights.
func build(t *testing.T) *fortress {
	t.Helper()
	f := &fortress{t: t, certs: filepath.Join(t.TempDir(), "certs")}
	postgres := testpg.Server(t)
	f.varve("", "certs", f.certs, "127.0.0.1")
	f.varve(brokerPassword+"\n", "security", "user", "create", "broker", "--url", postgres.URL())
	store := testminio.Start(t)
	store.Bucket(t, "safe")

	database, err := url.Parse(postgres.URL())
	if err != nil {
		t.Fatal(err)
	}
	postgresPassword, _ := database.User.Password()
	f.secrets = []string{brokerPassword, adminPassword, alicePassword, wrongPassword, keystorePassword,
		nextKeystorePassword, tokenKey, postgresPassword, store.SecretKey, "PRIVATE KEY"}

	options := append(f.settings(), testcluster.Postgres(postgres), testcluster.MinIO(store, "safe"))
	for id := 1; id <= 3; id++ {
		f.mutual = append(f.mutual, testcluster.FreeAddress(t))
		f.safe = append(f.safe, testcluster.FreeAddress(t))
		options = append(options, testcluster.SetBroker(id, "varve.audit.log", f.auditLog(id)),
			testcluster.SetBroker(id, "listeners", "MUTUAL://"+f.mutual[id-1]+",SAFE://"+f.safe[id-1]))
	}
	f.Cluster = testcluster.StartCluster(t, t.TempDir(), 3, options...)
	return f
}

// settings are those that all brokers have.
func (f *fortress) settings() []testcluster.ClusterOption {
	var all []testcluster.ClusterOption
	for name, value := range map[string]string{
		"listener.security.protocol.map": "MUTUAL:SSL,SAFE:SASL_SSL",
		"inter.broker.listener.name":     "SAFE",
		"ssl.keystore.location":          f.ownCertificate(),
		"ssl.truststore.location":        filepath.Join(f.certs, "ca.pem"),

		"listener.name.safe.scram-sha-512.sasl.jaas.config": login("broker", brokerPassword).module(),

		"listener.name.mutual.ssl.client.auth":       "required",
		"listener.name.mutual.ssl.keystore.location": f.makeKeystore(keystorePassword).pkcs12,
		"listener.name.mutual.ssl.keystore.password": keystorePassword,
		"ssl.principal.mapping.rules":                "RULE:^CN=(.*)$/$1/",

		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:broker;User:admin",
		"varve.audit.topic":     "audit",

		"delegation.token.secret.key":               tokenKey,
		"delegation.token.expiry.check.interval.ms": "1000",
	} {
		all = append(all, testcluster.Set(name, value))
	}
	return all
}

// Address is that of a broker's listener SAFE.
func (f *fortress) Address(id int) string { return f.safe[id-1] }

// ownCertificate is the file with the certificate of the listener SAFE.
func (f *fortress) ownCertificate() string { return filepath.Join(f.certs, "127.0.0.1.pem") }

// loginOptions say to a Java client or a broker how it logs in by SCRAM.
type loginOptions string

func login(user, password string) loginOptions {
	return loginOptions(fmt.Sprintf("username=%q password=%q", user, password))
}

// module is the value of sasl.jaas.config.
func (o loginOptions) module() string {
	return "org.apache.kafka.common.security.scram.ScramLoginModule required " + string(o) + ";"
}

func (f *fortress) varveCommand(args ...string) *exec.Cmd {
	return exec.CommandContext(f.t.Context(), testcluster.Binary(f.t), args...)
}

// varve runs a command of the binary.
func (f *fortress) varve(input string, args ...string) string {
	f.t.Helper()
	cmd := f.varveCommand(args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.t.Fatalf("varve %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// kafka runs one of Kafka's tools as a user, and returns what it prints.
func (f *fortress) kafka(user, password, input, class string, args ...string) (string, error) {
	f.t.Helper()
	return f.kafkaBy(login(user, password), input, class, args...)
}

// properties writes the settings of a Java client, and returns their file.
func (f *fortress) properties(options loginOptions) string {
	f.t.Helper()
	path := filepath.Join(f.t.TempDir(), "client.properties")
	text := fmt.Sprintf(`security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
`, options.module(), filepath.Join(f.certs, "ca.pem"))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return path
}

// kafkaBy is kafka with options for the login module.
func (f *fortress) kafkaBy(options loginOptions, input, class string, args ...string) (string, error) {
	f.t.Helper()
	all := []string{"run", class, "--bootstrap-server", f.Address(1), "--command-config", f.properties(options)}
	cmd := exec.CommandContext(f.t.Context(), testcluster.KafkaScript(f.t), append(all, args...)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// client returns a client that logs in as a user.
func (f *fortress) client(user, password string, options ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	return f.clientBy(scram.Auth{User: user, Pass: password}, options...)
}

// trust returns the settings of a client that trusts the brokers' authority.
func (f *fortress) trust() *tls.Config {
	f.t.Helper()
	text, err := os.ReadFile(filepath.Join(f.certs, "ca.pem"))
	if err != nil {
		f.t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(text)
	return &tls.Config{RootCAs: trusted}
}

// clientBy returns a client that logs in with a user's password or a token. The options go before
// its own.
func (f *fortress) clientBy(auth scram.Auth, options ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	all := []kgo.Opt{kgo.SeedBrokers(f.safe...), kgo.DialTLSConfig(f.trust()), kgo.SASL(auth.AsSha512Mechanism())}
	client, err := kgo.NewClient(append(all, options...)...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(client.Close)
	return client
}

// TestSafeCluster: an administrator makes a user with Kafka's tools and lets it write to some
// topics. It can do that, also when a broker dies and after the certificate was renewed, and
// nothing else. At the end no secret is anywhere to be seen.
func TestSafeCluster(t *testing.T) {
	testenv.All(t)
	f := build(t)
	f.varve(adminPassword+"\n", "security", "user", "create", "admin", "--url", f.Postgres.URL())
	for _, step := range [][]string{
		{"org.apache.kafka.tools.TopicCommand", "--create", "--topic", "orders.eu", "--replication-factor", "3"},
		{"org.apache.kafka.tools.TopicCommand", "--create", "--topic", "salaries"},
		{"kafka.admin.ConfigCommand", "--alter", "--entity-type", "users", "--entity-name", "alice", "--add-config",
			"SCRAM-SHA-512=[password=" + alicePassword + "]"},
		{"org.apache.kafka.tools.AclCommand", "--add", "--allow-principal", "User:alice", "--producer", "--consumer",
			"--topic", "orders.", "--group", "alice", "--resource-pattern-type", "prefixed"},
	} {
		if out, err := f.kafka("admin", adminPassword, "", step[0], step[1:]...); err != nil {
			t.Fatalf("%v: %v\n%s", step, err, out)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	alice := f.client("alice", alicePassword, kgo.DefaultProduceTopic("orders.eu"))
	write := func(text string) {
		t.Helper()
		if err := alice.ProduceSync(ctx, kgo.StringRecord(text)).FirstErr(); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	write("first")
	f.Broker(2).Kill(t)
	write("while a broker is down")
	f.renewOnDisk()
	f.Broker(2).Start(t)
	write("with a new certificate")

	reader := f.client("alice", alicePassword, kgo.ConsumeTopics("orders.eu"), kgo.ConsumerGroup("alice"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for seen := 0; seen < 3; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v", seen, err)
		}
		seen += fetches.NumRecords()
	}

	why := f.varve("", "acl", "why", "--principal", "User:alice", "--operation", "write", "--resource",
		"topic:orders.eu",
		"--url", f.Postgres.URL())
	if !strings.Contains(why, `allowed by the ACL that allows User:alice WRITE on prefixed topic "orders."`) {
		t.Errorf("why alice may write: %s", why)
	}
	err := alice.ProduceSync(ctx, &kgo.Record{Topic: "salaries", Value: []byte("mine")}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("alice writes to a topic that is not hers: %v", err)
	}
	if out, _ := f.kafka("alice", alicePassword, "", "org.apache.kafka.tools.TopicCommand",
		"--list"); strings.Contains(out,
		"salaries") || !strings.Contains(out, "orders.eu") {
		t.Errorf("alice sees the topics %s", out)
	}
	if out, err := f.kafka("alice", alicePassword, "", "org.apache.kafka.tools.AclCommand", "--list"); err == nil &&
		!strings.Contains(out, "authoriz") {
		t.Errorf("alice sees the ACLs: %s", out)
	}

	f.checkChangedACL(ctx)
	f.checkOtherListener(ctx)
	f.renewByTool()
	f.checkTokens(ctx)
	f.checkAudit(ctx)
	f.checkSecrets(ctx)
}
