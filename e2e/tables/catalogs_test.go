//go:build e2e

package tables

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
)

// A lake is a secure broker on MinIO, a catalog that federates its own, and moto's Glue.
type lake struct {
	user           // admin
	broker         *testcluster.Broker
	database       string
	store          *testminio.Server
	federating     string // HOST:PORT
	stopFederating func()
	glue           string // HOST:PORT
}

// TestOtherCatalogs follows docs/catalogs.md. The engine has only the permission that the page gives it.
func TestOtherCatalogs(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	l := startLake(t)

	l.produce("ann", `{"item":"lamp"}`)
	l.wantRows("after the first commit", "ann lamp <nil>")
	l.produce("bob", `{"item":"desk"}`)
	l.wantRows("after a commit", "ann lamp <nil>", "bob desk <nil>")
	l.produce("cat", `{"item":"sofa","price":300}`)
	all := []string{"ann lamp <nil>", "bob desk <nil>", "cat sofa 300"}
	l.wantRows("after a new column", all...)
	if tables := l.callGlue("GetTables", `{"DatabaseName":"kafka"}`); !strings.Contains(tables, `"price"`) {
		t.Errorf("Glue lacks the new column: %s", tables)
	}

	l.varve("table", "rebuild", "shop-orders")
	l.wantRows("after a rebuild", all...)
	receipt := eraseQuickly(l.shell, l.database, l.config(), "bob", "shop-orders")
	if !strings.Contains(receipt, "AWS Glue") {
		t.Errorf("the receipt does not name Glue:\n%s", receipt)
	}
	l.wantRows("after an erasure", all[0], all[2])

	l.restore()
	l.produce("dan", `{"item":"bed"}`)
	l.wantRows("after a restore", all[0], all[2], "dan bed <nil>")

	l.varve("restore", "accept", "--no-confirm")
	l.varve("topic", "delete", "shop-orders", "--no-confirm")
	testcluster.Eventually(t, timeout, func() error {
		if tables := l.callGlue("GetTables", `{"DatabaseName":"kafka"}`); strings.Contains(tables, "orders") {
			return fmt.Errorf("Glue has %s", tables)
		}
		return nil
	})
	listed := l.send(http.MethodGet, l.federating, "/v1/namespaces/topics/tables", "", "")
	if strings.Contains(listed, "orders") {
		t.Errorf("the federating catalog has %s", listed)
	}
}

func startLake(t *testing.T) *lake {
	l := &lake{store: testminio.Start(t), database: testpg.URL(t), glue: testcluster.FreeAddress(t),
		federating: testcluster.FreeAddress(t)}
	l.store.Bucket(t, "lake")
	l.user.shell = newShell(t)
	l.serve(l.glue, "moto")
	l.callGlue("CreateDatabase", `{"DatabaseInput":{"Name":"kafka"}}`)

	keys := []string{"AWS_ACCESS_KEY_ID=" + l.store.AccessKey, "AWS_SECRET_ACCESS_KEY=" + l.store.SecretKey}
	l.broker = startSecureWith(t, map[string]string{
		"listeners":              "SASL_SSL://" + testcluster.FreeAddress(t),
		"varve.http.listen":      testcluster.FreeAddress(t),
		"varve.metadata.url":     l.database,
		"varve.bucket.url":       "s3://lake/varve?region=us-east-1&endpoint=http://" + l.store.Endpoint,
		"varve.table.glue.url":   "glue://kafka?endpoint=http://" + l.glue,
		"varve.tail.interval.ms": "100",
	}, keys...)
	l.user = logIn(t, l.broker, "admin")
	l.env = append(l.env, keys...)

	l.varve("topic", "create", "shop-orders", "-c", "varve.table.enable=true", "-c", "varve.table.json.infer=true",
		"-c", "varve.table.commit.interval.ms=200", "-c", "varve.upload.max.age.ms=1000")
	l.varve("security", "acl", "create", "--allow-principal", "alice", "--operation", "describe,read",
		"--topic", "shop-orders")
	l.addReader()
	l.federate()
	return l
}

func (l *lake) config() string { return filepath.Join(l.broker.Dir, "varve.yaml") }

// serve runs a server of clients.sh on a port of loopback.
func (l *lake) serve(address, name string, args ...string) (stop func()) {
	_, port, _ := net.SplitHostPort(address)
	log, err := os.Create(filepath.Join(l.t.TempDir(), name+".log"))
	l.must(err)
	cmd := exec.CommandContext(l.ctx, clientsScript(l.t), append([]string{name, port}, args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), l.env...), log, log
	l.must(errors.Join(cmd.Start(), log.Close()))

	stop = func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
	}
	l.t.Cleanup(stop)
	testcluster.Eventually(l.t, timeout, func() error {
		connection, err := net.Dial("tcp", address)
		if err != nil {
			said, _ := os.ReadFile(log.Name())
			return fmt.Errorf("%w\n%s", err, said)
		}
		return connection.Close()
	})
	return stop
}

// addReader gives the store a user who may only get the files of tables.
func (l *lake) addReader() {
	const policy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],
		"Resource":["arn:aws:s3:::lake/varve/tables/*"]}]}`
	mc := l.shell
	mc.env = []string{"MC_CONFIG_DIR=" + l.t.TempDir(), l.store.ClientAlias("store")}
	for _, args := range []string{"user add store reader reader-secret", "policy create store tables /dev/stdin",
		"policy attach store tables --user reader"} {
		_, err := mc.run(policy, testminio.Tool(l.t, "mc"), strings.Fields("admin "+args)...)
		l.must(err)
	}
}

func (l *lake) federate() {
	catalog := "https://" + l.broker.HTTP + "/iceberg"
	l.stopFederating = l.serve(l.federating, "federate", "uri="+catalog,
		"oauth2-server-uri="+catalog+"/v1/oauth/tokens", "credential=alice:"+logIn(l.t, l.broker, "alice").password,
		"io-impl=org.apache.iceberg.aws.s3.S3FileIO", "s3.endpoint=http://"+l.store.Endpoint,
		"s3.path-style-access=true", "client.region=us-east-1", "s3.access-key-id=reader",
		"s3.secret-access-key=reader-secret")
}

func (l *lake) send(method, address, path, target, body string) string {
	request, err := http.NewRequestWithContext(l.ctx, method, "http://"+address+path, strings.NewReader(body))
	l.must(err)
	request.Header.Set("X-Amz-Target", target)
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")
	if target != "" { // moto finds the service in it
		request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=key/20270101/us-east-1/glue/aws4_request")
	}

	response, err := http.DefaultClient.Do(request)
	l.must(err)
	text, err := io.ReadAll(response.Body)
	l.must(errors.Join(err, response.Body.Close()))
	if response.StatusCode != http.StatusOK {
		l.t.Fatalf("%s%s: %s %s", path, target, response.Status, text)
	}
	return string(text)
}

func (l *lake) callGlue(operation, body string) string {
	return l.send(http.MethodPost, l.glue, "/", "AWSGlue."+operation, body)
}

func (l *lake) produce(key, value string) {
	_, err := l.run(value+"\n", testcluster.Binary(l.t), "topic", "produce", "shop-orders", "-k", key)
	l.must(err)
}

// restore loses Postgres and the disk. The federating catalog has to log in again.
func (l *lake) restore() {
	l.broker.Stop(l.t)
	l.stopFederating()
	l.must(os.RemoveAll(filepath.Join(l.broker.Dir, "log")))
	testpg.Exec(l.t, l.database, "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
	l.varve("restore", "--config", l.config(), "--disks-lost", "--wait", "0")
	l.broker.Start(l.t)
	l.federate()
}

// wantRows has PyIceberg read the table through both catalogs, once Glue names the file that Varve's catalog serves.
func (l *lake) wantRows(when string, want ...string) {
	l.varve("table", "describe", "shop-orders", "--wait", "--timeout", timeout.String())
	testcluster.Eventually(l.t, timeout, func() error {
		var loaded struct {
			Location string `json:"metadata-location"`
		}
		table := l.send(http.MethodGet, l.federating, "/v1/namespaces/topics/tables/shop-orders", "", "")
		l.must(json.Unmarshal([]byte(table), &loaded))
		if tables := l.callGlue("GetTables", `{"DatabaseName":"kafka"}`); !strings.Contains(tables, loaded.Location) {
			return fmt.Errorf("%s, Glue lacks %s: %s", when, loaded.Location, tables)
		}
		return nil
	})

	for name, properties := range map[string]map[string]string{
		"topics.shop-orders": {"type": "rest", "uri": "http://" + l.federating},
		"kafka.shop_orders": {"type": "glue", "glue.endpoint": "http://" + l.glue, "glue.region": "us-east-1",
			"glue.access-key-id": "key", "glue.secret-access-key": "secret"},
	} {
		if got := l.read(name, properties); !slices.Equal(got, want) {
			l.t.Fatalf("%s, %s has %q, want %q", when, name, got, want)
		}
	}
}

func (l *lake) read(name string, properties map[string]string) (rows []string) {
	properties["s3.endpoint"], properties["s3.region"] = "http://"+l.store.Endpoint, "us-east-1"
	properties["s3.access-key-id"], properties["s3.secret-access-key"] = "reader", "reader-secret"
	text, err := json.Marshal(properties)
	l.must(err)

	namespace, table, _ := strings.Cut(name, ".")
	engine := l.shell
	engine.env = append(slices.Clone(l.env), "TABLE_NAMESPACE="+namespace)
	got, err := engine.queryWith("pyiceberg",
		fmt.Sprintf("from pyiceberg.catalog import load_catalog\ncatalog = load_catalog('other', **%s)", text), table)
	l.must(err)
	for _, r := range got[table] {
		rows = append(rows, fmt.Sprintf("%v %v %v", r["kafka_key"], r["item"], r["price"]))
	}
	slices.Sort(rows)
	return rows
}
