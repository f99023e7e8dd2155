//go:build e2e

package postgres

import (
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestVersions: the oldest and the newest Postgres, as they come.
func TestVersions(t *testing.T) {
	testenv.All(t)
	for _, major := range []string{oldest, newest} {
		t.Run(major, func(t *testing.T) {
			s := begin(t, startServer(t, major, ""))
			s.tell()
			s.expectNoOutage()
		})
	}
}

// TestPooler: PgBouncer gives each connection a session of its own, and refuses most parameters.
func TestPooler(t *testing.T) {
	testenv.All(t)
	server := startServer(t, newest, "")
	pooled, err := url.Parse(testpg.Pooled(t, server.url.String(), "session"))
	if err != nil {
		t.Fatal(err)
	}
	server.url = pooled
	s := begin(t, server)
	s.tell()
	s.expectNoOutage()
}

// TestPasswordIsRotated: whoever changes the password writes it into a file, and connections are
// replaced all the time.
func TestPasswordIsRotated(t *testing.T) {
	testenv.All(t)
	server := startServer(t, oldest, "")
	file := filepath.Join(t.TempDir(), "password")
	rotate := func(password string) {
		if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		server.sql(server.admin, `ALTER ROLE streams PASSWORD '`+password+`'`)
	}
	rotate(password)
	server.url.User = url.User("streams")
	server.add("pool_max_conn_lifetime", "1s")

	s := begin(t, server, testcluster.Set("varve.metadata.password.file", file))
	s.useTopic()
	rotate("another " + password)
	s.loseBroker()
	rotate(password)
	s.restart()
	s.expectNoOutage()
}

// TestSettingsForOthers: server and role are set up for other applications, which end what is slow
// or idle, want strict isolation and little durability, and write dates and bytes in their own way.
func TestSettingsForOthers(t *testing.T) {
	testenv.All(t)
	settings := map[string]string{
		"synchronous_commit":                  "off",
		"statement_timeout":                   "500ms",
		"lock_timeout":                        "100ms",
		"idle_in_transaction_session_timeout": "1s",
		"jit":                                 "on",
		"jit_above_cost":                      "0",
		"datestyle":                           "German, DMY",
		"intervalstyle":                       "sql_standard",
		"timezone":                            "Asia/Kolkata",
		"bytea_output":                        "escape",
		"standard_conforming_strings":         "off",
		"search_path":                         "",
	}
	for _, c := range []struct {
		major, encoding string
		settings        map[string]string
	}{
		{oldest, "LATIN1", map[string]string{"default_transaction_isolation": "repeatable read"}},
		{newest, "SQL_ASCII", map[string]string{"default_transaction_isolation": "serializable",
			"idle_session_timeout": "1s", "transaction_timeout": "1s"}},
	} {
		t.Run(c.major+" "+c.encoding, func(t *testing.T) {
			server := startServer(t, c.major, "LOCALE 'C' ENCODING '"+c.encoding+"'")
			server.setForRole(settings)
			server.setForRole(c.settings)
			server.add("search_path", "public")
			server.add("pool_max_conn_lifetime", "10s")
			server.add("keepalives_idle", "10")

			s := begin(t, server)
			s.useTopic()
			s.endIdleSessions(server)
			s.loseBroker()
			s.restart()
			s.expectNoOutage()
		})
	}
}

// TestNarrowRole: brokers have a role that may use the tables and nothing else, in a schema of
// their own beside another cluster's, over verified connections, with the password in a passfile.
func TestNarrowRole(t *testing.T) {
	testenv.All(t)
	server := startServer(t, newest, "")
	for _, statement := range []string{
		`CREATE SCHEMA extensions`, `CREATE EXTENSION btree_gist SCHEMA extensions`,
		`CREATE SCHEMA one AUTHORIZATION streams`, `CREATE SCHEMA two AUTHORIZATION streams`,
		`CREATE ROLE brokers LOGIN PASSWORD 'secret'`, `GRANT USAGE ON SCHEMA one TO brokers`,
	} {
		server.sql(server.admin, statement)
	}
	for _, schema := range []string{"two", "one"} {
		server.add("search_path", schema)
		if status, printed := varve(t, "migrate", "up", "--url", server.url.String()); status != 0 {
			t.Fatal(printed)
		}
	}
	server.sql(server.admin, `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA one TO brokers`)
	server.sql(server.admin, `REVOKE INSERT, DELETE ON one.controller_epoch, one.controller_lease,
		one.coordinator_shard, one.history, one.meta_version, one.producer_id_block, one.schema_applied FROM brokers`)
	server.sql(server.admin, `REVOKE DELETE ON one.broker_lease, one.cluster, one.log_dir, one.partition FROM brokers`)

	dir := t.TempDir()
	certificate, key := testpg.NewCertificate(t)
	server.Encrypt(certificate, key)
	for name, text := range map[string]string{"root.crt": string(certificate), "pgpass": "*:*:*:brokers:secret\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server.url.User = url.User("brokers")
	server.add("passfile", filepath.Join(dir, "pgpass"))
	server.add("sslrootcert", filepath.Join(dir, "root.crt"))
	server.add("sslmode", "verify-full")
	server.add("channel_binding", "require")

	s := begin(t, server)
	s.tell()
	s.expectNoOutage()
}

// TestSlowLogin: logging in begins to take longer than brokers wait for unless they are told, and a
// broker is started then.
func TestSlowLogin(t *testing.T) {
	testenv.All(t)
	server := startServer(t, oldest, "")
	server.add("connect_timeout", "10")
	s := begin(t, server)
	s.useTopic()
	server.Set("pre_auth_delay", "2")
	s.loseBroker()
	server.Set("pre_auth_delay", "0")
	s.restart()
	s.expectNoOutage()
}

// TestStandbyTakesOver: the disk of the primary is full, so that it takes no writes any more, and
// its synchronous standby, which the URL names first, becomes the primary. Nothing that was
// committed is missing.
func TestStandbyTakesOver(t *testing.T) {
	testenv.All(t)
	server := startServer(t, newest, "")
	standby := server.Standby()
	server.Set("synchronous_standby_names", "standby")
	other, err := url.Parse(standby.URL())
	if err != nil {
		t.Fatal(err)
	}
	server.url.Host = other.Host + "," + server.url.Host

	s := begin(t, server)
	s.useTopic()
	server.Set("default_transaction_read_only", "on")
	s.produce()
	s.readAll()
	server.Crash()
	standby.Promote()
	s.loseBroker()
	s.restart()
}
