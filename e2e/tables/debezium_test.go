//go:build e2e

package tables

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestDebezium follows a table of Postgres with Connect's default converter.
func TestDebezium(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	const topic = "shop.public.items"
	source := logicalPostgres(t)
	sql := testpg.Connect(t, source.URL())
	sql.Exec(t, `CREATE TABLE items (id int PRIMARY KEY, name text, price numeric(8, 2), weight numeric, day date,
			at timestamptz, sizes int[]);
		INSERT INTO items SELECT i, 'item ' || i, i / 4.0, i * 1.5, date '2026-01-01' + i,
			timestamptz '2026-03-04 05:06:07.089Z', ARRAY[i, 1] FROM generate_series(1, 500) AS i`)

	cluster := testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("varve.console.local.enable", "true"))
	s := newShell(t, "VARVE_BROKERS="+cluster.Bootstrap(), "TABLE_NAMESPACE=latest")
	s.varve("topic", "create", topic, "-c", "cleanup.policy=compact", "-c", "varve.table.latest.enable=true",
		"-c", "varve.table.commit.interval.ms=200", "-p", "3")
	s.startDebezium(cluster.Bootstrap(), source.URL(), "")

	compare := func(engine string) error {
		tables, err := s.query(engine, topic)
		got := map[string]row{}
		for _, r := range tables[topic] {
			maps.DeleteFunc(r, func(name string, _ any) bool { return strings.HasPrefix(name, "kafka_") })
			got[fmt.Sprint(r["id"])] = r
		}
		want := testpg.Value[map[string]row](t, sql, `SELECT jsonb_strip_nulls(jsonb_object_agg(id, to_jsonb(items) ||
			jsonb_build_object('price', price::text, 'weight', trim_scale(weight)::text, -- as Debezium sends it
				'at', to_char(at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')))) FROM items`)
		if err == nil && (len(tables[topic]) != len(want) || !reflect.DeepEqual(got, want)) {
			err = fmt.Errorf("%s has %d rows like %v, and Postgres %d like %v", engine, len(tables[topic]), got["10"],
				len(want), want["10"])
		}
		return err
	}
	for _, change := range []string{
		`SELECT`,
		`UPDATE items SET price = -price, name = NULL WHERE id % 2 = 0; DELETE FROM items WHERE id % 3 = 0`,
		`ALTER TABLE items ADD COLUMN stock int; UPDATE items SET stock = id WHERE id % 5 = 0;
			INSERT INTO items (id, stock) VALUES (3, 1), (1000, 2); UPDATE items SET id = 2000 WHERE id = 1`,
		`ALTER TABLE items ALTER stock TYPE float8; UPDATE items SET stock = 0.5 WHERE id < 20`,
		`DELETE FROM items WHERE id % 7 = 0`,
	} {
		sql.Exec(t, change)
		testcluster.Eventually(t, timeout, func() error { return compare("duckdb") })
	}
	for _, engine := range engines() {
		if err := compare(engine); err != nil {
			t.Error(err)
		}
	}
}

func logicalPostgres(t *testing.T) *testpg.Private {
	server := testpg.Server(t)
	server.Set("wal_level", "logical")
	server.Stop()
	server.Start()
	return server
}

// startDebezium follows the tables whose names end with "items". settings are further lines for the connector.
func (s shell) startDebezium(brokers, database, settings string) {
	db, err := url.Parse(database)
	s.must(err)
	password, _ := db.User.Password()
	dir := s.t.TempDir()
	s.must(os.WriteFile(filepath.Join(dir, "worker.properties"), fmt.Appendf(nil, `bootstrap.servers=%s
		listeners=http://127.0.0.1:0
		plugin.discovery=service_load
		offset.storage.file.filename=offsets
		key.converter=org.apache.kafka.connect.json.JsonConverter
		value.converter=org.apache.kafka.connect.json.JsonConverter`, brokers), 0o600))
	s.must(os.WriteFile(filepath.Join(dir, "shop.properties"), fmt.Appendf(nil, `name=shop
		connector.class=io.debezium.connector.postgresql.PostgresConnector
		plugin.name=pgoutput
		topic.prefix=shop
		table.include.list=public.*items
		database.hostname=%s
		database.port=%s
		database.user=%s
		database.password=%s
		database.dbname=%s
		%s`, db.Hostname(), db.Port(), db.User.Username(), password, db.Path[1:], settings), 0o600))

	cmd := exec.CommandContext(s.ctx, clientsScript(s.t), "debezium", "worker.properties", "shop.properties")
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = dir, s.t.Output(), testcluster.DieWithParent()
	s.must(cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
}
