//go:build e2e

package tables

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"varve/internal/cli/dev"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestOnlyReadersGetIn: with TLS and logins, alice may read one topic, and only describe the other.
func TestOnlyReadersGetIn(t *testing.T) {
	t.Parallel()
	broker := startSecure(t)
	admin, alice := logIn(t, broker, "admin"), logIn(t, broker, "alice")
	for name, operation := range map[string]string{"orders": "read", "salaries": "describe"} {
		admin.varve("topic", "create", name, "-c", "varve.table.enable=true",
			"-c", "varve.table.commit.interval.ms=200")
		admin.varve("security", "acl", "create", "--allow-principal", "alice",
			"--operation", operation, "--topic", name)
		_, err := admin.run(name+"\n", testcluster.Binary(t), "topic", "produce", name)
		admin.must(err)
		admin.varve("table", "describe", name, "--wait")
	}

	refused := regexp.MustCompile(`Forbidden|\b403\b`)
	for _, engine := range engines() {
		got, err := alice.query(engine, "orders")
		if err != nil || len(got["orders"]) != 1 || got["orders"][0]["value"] != "orders" {
			t.Errorf("%s reads %v: %v", engine, got, err)
		}
		if got, err := alice.query(engine, "salaries"); err == nil || !refused.MatchString(err.Error()) {
			t.Errorf("%s reads %v without permission: %v", engine, got, err)
		}
	}

	// Even the keys that a superuser gets open only their table.
	if open := admin.vendedKeys(broker, "orders"); open() < 4 {
		t.Error("the keys do not open a metadata file, a manifest list, a manifest and a data file")
	}
	open := alice.vendedKeys(broker, "orders")
	before := open()
	admin.varve("security", "acl", "delete", "--allow-principal", "alice", "--topic", "orders", "--no-confirm")
	if after := open(); before < 4 || after > 0 {
		t.Errorf("the keys open %d objects with READ, and %d without", before, after)
	}
}

// startSecure runs a broker with the users of varve dev --secure, and TLS on the HTTP port, too.
func startSecure(t *testing.T) *testcluster.Broker {
	return startSecureWith(t, map[string]string{"varve.metadata.url": testpg.URL(t)})
}

func startSecureWith(t *testing.T, own map[string]string, env ...string) *testcluster.Broker {
	s, dir, database := newShell(t), t.TempDir(), own["varve.metadata.url"]
	secrets, err := dev.NewDevSecurity(filepath.Join(dir, "secure"), "127.0.0.1:0")
	s.must(err)
	s.must(secrets.Enrol(s.ctx, database, slog.New(slog.DiscardHandler)))
	settings := secrets.Settings()
	maps.Copy(settings, map[string]string{"node.id": "1", "listeners": "SASL_SSL://127.0.0.1:0",
		"varve.http.listen": "127.0.0.1:0", "varve.http.security.protocol": "SASL_SSL", "log.dirs": dir + "/log",
		"varve.bucket.url": "file://" + dir + "/bucket"})
	maps.Copy(settings, own)
	text, err := json.Marshal(settings)
	s.must(err)
	s.must(os.WriteFile(dir+"/varve.yaml", text, 0o600))
	return testcluster.StartBroker(t, dir, dir+"/varve.yaml", env...)
}

type user struct {
	shell
	name, ca string
}

func logIn(t *testing.T, broker *testcluster.Broker, name string) user {
	secrets := filepath.Join(broker.Dir, "secure")
	u := user{shell: newShell(t), name: name, ca: filepath.Join(secrets, "ca.pem")}
	password, err := os.ReadFile(filepath.Join(secrets, name, "password"))
	u.must(err)
	u.password = strings.TrimSpace(string(password))
	u.env = append(u.env, "VARVE_BROKERS="+broker.Addr, "VARVE_USER="+name, "VARVE_PASS="+u.password,
		"VARVE_TLS_CA="+u.ca, "SSL_CERT_FILE="+u.ca, "REQUESTS_CA_BUNDLE="+u.ca)
	if testenv.IsAll() {
		store := filepath.Join(t.TempDir(), "trust.jks")
		_, err := u.run("", "keytool", "-importcert", "-noprompt", "-file", u.ca, "-keystore", store,
			"-storetype", "JKS", "-storepass", "changeit")
		u.must(err)
		u.env = append(u.env, "JAVA_TOOL_OPTIONS=-Djavax.net.ssl.trustStore="+store)
	}
	return u
}

// vendedKeys loads a table. open tries its keys on every object of the bucket, and counts those that it gets. Any
// outside the table fails the test.
func (u user) vendedKeys(broker *testcluster.Broker, table string) (open func() int) {
	pem, err := os.ReadFile(u.ca)
	u.must(err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: x509.NewCertPool()}}
	transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem)
	u.t.Cleanup(transport.CloseIdleConnections)

	request, err := http.NewRequestWithContext(u.ctx, http.MethodGet,
		"https://"+broker.HTTP+"/iceberg/v1/namespaces/topics/tables/"+table, nil)
	u.must(err)
	request.SetBasicAuth(u.name, u.password)
	request.Header.Set("X-Iceberg-Access-Delegation", "vended-credentials")
	response, err := transport.RoundTrip(request)
	u.must(err)
	defer response.Body.Close()
	var loaded struct {
		Metadata struct{ Location string }
		Config   map[string]string
	}
	u.must(json.NewDecoder(response.Body).Decode(&loaded))
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(loaded.Metadata.Location, "s3://"), "/")
	c := loaded.Config
	s3, err := minio.NewCore(broker.HTTP, &minio.Options{Secure: true, Transport: transport, Region: c["s3.region"],
		Creds: credentials.NewStaticV4(c["s3.access-key-id"], c["s3.secret-access-key"], c["s3.session-token"])})
	u.must(err)

	return func() (n int) {
		u.must(fs.WalkDir(os.DirFS(broker.Dir+"/bucket"), ".", func(key string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			body, _, _, err := s3.GetObject(u.ctx, bucket, key, minio.GetObjectOptions{})
			if !strings.HasPrefix(key, prefix+"/") && minio.ToErrorResponse(err).StatusCode != http.StatusForbidden {
				u.t.Errorf("%s with the keys of %s: %v", key, prefix, err)
			}
			if err == nil {
				n++
				u.must(body.Close())
			}
			return nil
		}))
		return n
	}
}
