package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// connectAsBroker makes a connection as a Store does.
func connectAsBroker(ctx context.Context, url string) (*pgx.Conn, error) {
	c, err := db.NewConnector(url, db.ApplicationName, db.BrokerSettings)
	if err != nil {
		return nil, err
	}
	return c.Connect(ctx)
}

// Servers, databases and roles are set up for other applications, too: what would harm a broker
// does not hold for its sessions.
func TestSessionsHaveWhatABrokerNeeds(t *testing.T) {
	t.Parallel()
	owner := testpg.URL(t)
	asRole, role := newRole(t, owner)
	harm := map[string]string{"synchronous_commit": "off", "default_transaction_isolation": "serializable", "jit": "on",
		"statement_timeout": "300ms"}
	wanted := map[string]string{"synchronous_commit": "on", "default_transaction_isolation": "read committed",
		"jit": "off", "statement_timeout": "5s", "application_name": "varve", "search_path": "kafka",
		"lock_timeout": "700ms"}
	if serverMajor(t, owner) >= 14 {
		harm["idle_session_timeout"] = "1s"
		wanted["idle_session_timeout"] = "0"
	}

	for name, value := range harm {
		testpg.Exec(t, owner, `ALTER ROLE `+role+` SET `+name+` = '`+value+`'`)
	}
	conn, err := connectAsBroker(t.Context(),
		asRole+"&search_path=kafka&lock_timeout=700ms&keepalives_idle=10")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(t.Context())) }()
	for name, want := range wanted {
		var got string
		if err := conn.QueryRow(t.Context(), `SELECT current_setting($1)`, name).Scan(&got); err != nil || got != want {
			t.Errorf("%s is %s, want %s, %v", name, got, want, err)
		}
	}
}

// Whoever looks for a lock in pg_stat_activity sees which broker has it, unless the URL gives the
// sessions a name.
func TestSessionsHaveNames(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	for parameter, want := range map[string]string{"": "varve-7", "&application_name=streams": "streams"} {
		s, err := postgres.Open(t.Context(), postgres.Config{URL: url + parameter, Application: "varve-7"})
		if err != nil {
			t.Fatal(err)
		}
		if n := testpg.Count(t, url, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND application_name = '`+want+`'`); n == 0 {
			t.Errorf("no session is called %s", want)
		}
		s.Close()
	}
}

// A statement may take as long as the URL says, although brokers wait less for an answer otherwise.
func TestStatementTimeoutOfTheURL(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url+"&statement_timeout=20s&lock_timeout=20s")
	topic(t, s, "flights")
	other := connect(t, url)
	exec(t, other, `BEGIN`)
	exec(t, other, `LOCK TABLE topic`)
	begun := time.Now()
	done := make(chan error, 1)
	go func() {
		_, err := s.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "flights"}})
		done <- err
	}()
	awaitWaiting(t, url, 1)
	await(t, "more time than brokers have otherwise", func() bool { return time.Since(begun) > 6500*time.Millisecond })
	exec(t, other, `COMMIT`)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A migration may take longer than the role's statements, and understands the same URLs as a
// broker.
func TestMigrateUnderARolesLimits(t *testing.T) {
	t.Parallel()
	const limit = 300 * time.Millisecond
	owner := testpg.URL(t)
	if _, err := postgres.Migrate(t.Context(), owner, "down", nil); err != nil {
		t.Fatal(err)
	}
	u := parse(t, owner)
	role := "migrator_of_" + u.Path[1:]
	testpg.Exec(t, owner, `CREATE ROLE `+role+` SUPERUSER LOGIN PASSWORD 'secret'`)
	testpg.Exec(t, owner, fmt.Sprintf(`ALTER ROLE %s SET statement_timeout = %d`, role, limit.Milliseconds()))
	u.User = url.UserPassword(role, "secret")

	other := connect(t, owner)
	exec(t, other, `BEGIN`)
	exec(t, other, `LOCK TABLE schema_applied IN SHARE MODE`) // where each migration leaves its number
	done := make(chan error)
	go func() {
		_, err := postgres.Migrate(t.Context(), u.String()+"&pool_max_conn_lifetime=10s", "up", nil)
		done <- err
	}()
	awaitWaiting(t, owner, 1)
	<-time.After(limit * 3 / 2)
	exec(t, other, `COMMIT`)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// Passwords are changed while brokers run, and tokens of cloud services last for minutes: each
// connection is made with the password that holds then.
func TestPasswordsAreReadForEachConnection(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"varve_password_file", "varve_password_command", "passfile"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			owner := testpg.URL(t)
			asRole, role := newRole(t, owner)
			path := filepath.Join(t.TempDir(), "password")
			change := func(password string) {
				testpg.Exec(t, owner, `ALTER ROLE `+role+` PASSWORD '`+password+`'`)
				line := password + "\n"
				if way == "passfile" {
					line = "*:*:*:*:" + line
				}
				if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			place := path
			if way == "varve_password_command" {
				place = "cat '" + path + "'"
			}
			change("first")
			s := openURL(t, strings.Replace(asRole, ":secret@", "@", 1)+"&"+way+"="+url.PathEscape(place))
			for _, password := range []string{"second", "th ird"} {
				change(password)
				testpg.Exec(t, owner, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
					WHERE usename = '`+role+`'`)
				if _, err := s.FetchOffsets(t.Context(), "group", nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// What was meant as a password is in no error, however it was misspelt.
func TestErrorsKeepSecrets(t *testing.T) {
	t.Parallel()
	server := parse(t, testpg.EmptyURL(t)).Host
	for _, text := range []string{
		"postgres://varve:p@hush/hush#hush%1:hush@" + server + "/varve",
		"postgres://varve:1234/hush@" + server + "/varve",
		"postgres://varve:p@hush@" + server + "/varve",
		"postgres://varve:hush%@" + server + "/varve",
		"postgres://varve:hush@" + server + "/varve?connect_timeout=soon",
		"postgres://varve:hush@" + server + "/varve?default_query_exec_mode=simple_protocol",
		"host=127.0.0.1 password='hush",
		"postgres://varve:hush@" + server + "/varve",
		"postgres://varve@" + server + "/varve?varve_password_command=echo%20hush%20%3E%262%3B%20exit%203",
		"postgres://varve@" + server + "/varve?varve_password_command=printf%20hush",
	} {
		_, err := postgres.Open(t.Context(), postgres.Config{URL: text})
		if err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", text, err)
		}
		if _, err := postgres.Migrate(t.Context(), text, "version", nil); err == nil ||
			strings.Contains(err.Error(), "hush") {
			t.Errorf("migrate, %s: %v", text, err)
		}
	}
}

// A server that takes long to log in is waited for as long as the URL says.
func TestConnectTimeoutOfTheURL(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newLink(t, testpg.URL(t), 250*time.Millisecond)
	if _, err := postgres.Open(t.Context(), postgres.Config{URL: l.url}); err == nil {
		t.Fatal("the link is too fast for this test")
	}
	openURL(t, l.url+"&connect_timeout=20")
}

// The first servers of a URL do not answer at all: a broker finds the one that does.
func TestSilentHostsComeFirst(t *testing.T) {
	t.Parallel()
	u := parse(t, testpg.URL(t))
	hosts := u.Host
	for range 2 {
		silent, err := net.Listen("tcp", "127.0.0.1:0") // connections are made, and nobody reads them
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = silent.Close() }()
		hosts = silent.Addr().String() + "," + hosts
	}
	s := openURL(t, strings.Replace(u.String(), u.Host, hosts, 1)+"&connect_timeout=1")
	topic(t, s, "flights")
}

// A server on the same machine may be reached by its socket alone, and its address be given in the
// other form that Postgres has.
func TestUnixSocket(t *testing.T) {
	t.Parallel()
	u := parse(t, testpg.URL(t))
	dir, err := os.MkdirTemp("", "socket") // t.TempDir is too long for one
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	listener, err := net.Listen("unix", filepath.Join(dir, ".s.PGSQL.5432"))
	if err != nil {
		t.Fatal(err)
	}
	passOn(t, listener, u.Host, 0)

	password, _ := u.User.Password()
	address := fmt.Sprintf("host=%s port=5432 user=%s password='%s' dbname=%s", dir, u.User.Username(), password,
		u.Path[1:])
	if _, err := postgres.Migrate(t.Context(), address, "up", nil); err != nil {
		t.Error(err)
	}
	topic(t, openURL(t, address), "flights")
}

// What only somebody can mend is told apart from what passes, for those who start.
func TestRefusedAtTheStart(t *testing.T) {
	t.Parallel()
	good := parse(t, testpg.URL(t))
	change := func(f func(u *url.URL)) string { u := *good; f(&u); return u.String() }
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody := listener.Addr().String()
	_ = listener.Close()
	for name, c := range map[string]struct {
		url     string
		refused bool
	}{
		"a wrong password": {change(func(u *url.URL) { u.User = url.UserPassword(u.User.Username(), "wrong") }),
			true},
		"no such database":     {change(func(u *url.URL) { u.Path = "/none" }), true},
		"no encryption there":  {change(func(u *url.URL) { u.RawQuery = "sslmode=require" }), true},
		"no such parameter":    {change(func(u *url.URL) { u.RawQuery += "&sslmod=require" }), true},
		"no password file":     {change(func(u *url.URL) { u.RawQuery += "&varve_password_file=none" }), true},
		"a command that fails": {change(func(u *url.URL) { u.RawQuery += "&varve_password_command=false" }), false},
		"nobody there":         {change(func(u *url.URL) { u.Host = nobody }), false},
	} {
		_, err := postgres.Open(t.Context(), postgres.Config{URL: c.url})
		var away *postgres.UnavailableError
		if !errors.As(err, &away) || away.Refused() != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
