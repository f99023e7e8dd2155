//go:build e2e

package registry

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

const (
	timeout = 2 * time.Minute
	user    = "alice" // may create, read and write the topics that begin with "alice."
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A cluster is `varve dev --secure`, as its unprivileged user sees it.
type cluster struct {
	broker       *testcluster.Broker
	ca, password string
	tls          *tls.Config
	http         *http.Client
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{broker: testcluster.StartDev(t, t.TempDir(), "--secure")}
	c.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	secrets := filepath.Join(c.broker.Dir, "data", "secure")
	c.ca = filepath.Join(secrets, "ca.pem")
	pem, err := os.ReadFile(c.ca)
	must(t, err)
	c.tls.RootCAs.AppendCertsFromPEM(pem)
	c.http = &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls}, Timeout: timeout}
	t.Cleanup(c.http.CloseIdleConnections)
	passwordOf := func(name string) string {
		password, err := os.ReadFile(filepath.Join(secrets, name, "password"))
		must(t, err)
		return strings.TrimSpace(string(password))
	}
	c.password = passwordOf(user)
	c.varve(t, "", "profile", "create", user, "-s", "brokers="+c.broker.Addr, "-s", "tls.ca="+c.ca,
		"-s", "user="+user, "-s", "pass.file="+filepath.Join(secrets, user, "password"))

	// kafkajs sets the compatibility level of its subjects.
	acl := kadm.NewACLs().Allow("User:" + user).AllowHosts().Operations(kadm.OpAlterConfigs).
		Topics(user + ".").ResourcePatternType(kadm.ACLPatternPrefixed)
	created, err := kadm.NewClient(c.connect(t, "admin", passwordOf("admin"))).CreateACLs(t.Context(), acl)
	must(t, err)
	must(t, created[0].Err)
	return c
}

func (c *cluster) connect(t *testing.T, name, password string) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr), kgo.DialTLSConfig(c.tls), kgo.ProducerLinger(0),
		kgo.SASL(scram.Auth{User: name, Pass: password}.AsSha512Mechanism()), kgo.MetadataMinAge(50*time.Millisecond))
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func (c *cluster) varve(t *testing.T, input string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, testcluster.Binary(t), args...)
	cmd.Env = []string{"VARVE_PROFILES_FILE=" + filepath.Join(c.broker.Dir, "profiles.yaml")}
	var log strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &log
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("varve %v: %v\n%s", args, err, &log)
	}
	return string(output)
}

func (c *cluster) registry(t *testing.T, password string) *sr.Client {
	client, err := sr.NewClient(sr.URLs(c.broker.Registry), sr.HTTPClient(c.http), sr.BasicAuth(user, password))
	must(t, err)
	return client
}

// A topic validates its values, and remembers what was written to it.
type topic struct {
	*cluster
	t       *testing.T
	ctx     context.Context
	name    string
	kafka   *kgo.Client
	written []request
}

func (c *cluster) newTopic(t *testing.T) *topic {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	name := user + "." + strings.ReplaceAll(t.Name(), "/", ".")
	kafka := c.connect(t, user, c.password)
	settings := map[string]*string{"confluent.value.schema.validation": new("true")}
	_, err := kadm.NewClient(kafka).CreateTopic(ctx, 1, -1, settings, name)
	must(t, err)
	kafka.AddConsumeTopics(name)
	return &topic{cluster: c, t: t, ctx: ctx, name: name, kafka: kafka}
}

// complete addresses a request, and makes its value unique.
func (tp *topic) complete(r request) request {
	r.Topic, r.Password = tp.name, tp.password
	r.Value = bytes.ReplaceAll(r.Value, []byte("$N"), fmt.Append(nil, len(tp.written)+1))
	return r
}
