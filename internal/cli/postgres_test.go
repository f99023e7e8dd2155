package cli_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"varve/internal/admin/health"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// TestStatusShowsAnOutage: a broker answers for itself while Postgres is away, and says so when it
// is asked. Its log tells of the errors, and has no password at any level.
func TestStatusShowsAnOutage(t *testing.T) {
	t.Parallel()
	// The password is in a file: the broker has to read it again when Postgres is back.
	link, database := testcli.ProxiedDatabase(t, testpg.URL(t))
	u, err := url.Parse(database)
	check(t, err)
	password, _ := u.User.Password()
	u.User = url.User(u.User.Username())
	broker, addr, _ := startBroker(t, map[string]string{"varve.metadata.url": u.String(),
		"varve.metadata.password.file": writeText(t, "password", password+"\n"),
		"varve.bucket.url":             "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100"})

	awaitStatus := func(want string) {
		t.Helper()
		check(t, testwait.Retry(processTime, 100*time.Millisecond, func() error {
			if out, err := runVarve(t, "cluster", "status", "--bootstrap", addr); !strings.Contains(out, want) {
				return fmt.Errorf("no %q in\n%s%v", want, out, err)
			}
			return nil
		}))
	}

	awaitStatus("\nhealthy")
	link.Cut(testcluster.Refused)
	setLevel(t, newClient(t, addr), "root", "TRACE")
	broker.Await(t, `looked up later","error"`)
	awaitStatus(health.BrokerCutOff)
	link.Heal()
	awaitStatus("\nhealthy")
	if said := broker.Said(); strings.Contains(said, password) {
		t.Errorf("the log has the password %q:\n%s", password, said)
	}
}

// TestWhatEndsAStart: what only an operator can mend is said, with the remedy, and not waited for.
func TestWhatEndsAStart(t *testing.T) {
	t.Parallel()
	setenv(t, "VARVE_NODE_ID", "1")
	setenv(t, "VARVE_LOG_DIRS", t.TempDir())
	setenv(t, "VARVE_LISTENERS", "PLAINTEXT://127.0.0.1:0")
	setenv(t, "VARVE_HTTP_LISTEN", "127.0.0.1:0")
	good := testpg.URL(t)
	if _, err := postgres.Migrate(t.Context(), good, "down", nil); err != nil {
		t.Fatal(err)
	}
	setenv(t, "VARVE_METADATA_URL", good)
	_, refusal := runVarve(t, "broker", "--migrate=false")
	mustSay(t, "migrates the schema from version", "migrate", "up", "--dry-run")
	migrated := testcli.RunAdvice(t, fmt.Sprint(refusal), "migrate up")
	mustSay(t, "removes "+strings.TrimSpace(migrated), "migrate", "down", "--dry-run")
	mustSay(t, migrated, "migrate", "version")

	setenv(t, "VARVE_METADATA_PASSWORD_FILE", writeText(t, "password", "wrong"))
	bare, err := url.Parse(good)
	check(t, err)
	bare.User = url.User(bare.User.Username())
	setenv(t, "VARVE_METADATA_URL", bare.String())
	mustRefuse(t, "28P01", "broker")
	mustRefuse(t, "28P01", "migrate", "up")

	reader, err := url.Parse(testpg.URL(t))
	check(t, err)
	role := "reader_" + reader.Path[1:] // all databases have the same roles
	testpg.Exec(t, reader.String(), `CREATE ROLE `+role+` LOGIN PASSWORD 'secret';
		GRANT SELECT ON ALL TABLES IN SCHEMA public TO `+role)
	reader.User = url.UserPassword(role, "secret")
	setenv(t, "VARVE_METADATA_URL", reader.String())
	mustRefuse(t, "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO "+role, "broker")
}
