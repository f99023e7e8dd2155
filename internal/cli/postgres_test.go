package cli

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/internal/admin/health"
	"varve/internal/test/testpg"
	"varve/metadata/postgres"
)

// TestStatusShowsAnOutage: a broker answers for itself while Postgres is away, and says so when it
// is asked.
func TestStatusShowsAnOutage(t *testing.T) {
	// The password is in a file: the broker has to read it again when Postgres is back.
	pg := testpg.Server(t)
	password := filepath.Join(t.TempDir(), "password")
	u, err := url.Parse(pg.URL())
	if err != nil {
		t.Fatal(err)
	}
	secret, _ := u.User.Password()
	if err := os.WriteFile(password, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	u.User = url.User(u.User.Username())
	_, addr, _ := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": u.String(),
		"varve.metadata.password.file": password})

	awaitStatus := func(want string) {
		t.Helper()
		for end := time.Now().Add(processTime); ; {
			out, err := runVarve(t, "cluster", "status", "--bootstrap", addr)
			if strings.Contains(out, want) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("no %q in\n%s%v", want, out, err)
			}
		}
	}

	awaitStatus("\nhealthy")
	pg.Stop()
	awaitStatus(health.BrokerCutOff)
	pg.Start()
	awaitStatus("\nhealthy")
}

// TestWhatEndsAStart: what only an operator can mend is said, with the remedy, and not waited for.
func TestWhatEndsAStart(t *testing.T) {
	t.Setenv("VARVE_NODE_ID", "1")
	t.Setenv("VARVE_LOG_DIRS", t.TempDir())
	t.Setenv("VARVE_LISTENERS", "PLAINTEXT://127.0.0.1:0")
	t.Setenv("VARVE_HTTP_LISTEN", "127.0.0.1:0")
	good := testpg.URL(t)
	if _, err := postgres.Migrate(t.Context(), good, "down", nil); err != nil {
		t.Fatal(err)
	}
	t.Setenv("VARVE_METADATA_URL", good)
	if _, err := runVarve(t, "broker", "--migrate=false"); err == nil ||
		!strings.Contains(err.Error(), "varve migrate up") {
		t.Errorf("an old schema: %v", err)
	}

	wrong := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(wrong, []byte("wrong"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("VARVE_METADATA_PASSWORD_FILE", wrong)
	bare, err := url.Parse(good)
	if err != nil {
		t.Fatal(err)
	}
	bare.User = url.User(bare.User.Username())
	t.Setenv("VARVE_METADATA_URL", bare.String())
	for _, args := range [][]string{{"broker"}, {"migrate", "up"}} {
		if _, err := runVarve(t, args...); err == nil || !strings.Contains(err.Error(), "28P01") {
			t.Errorf("a wrong password for varve %v: %v", args, err)
		}
	}

	reader, err := url.Parse(testpg.URL(t))
	if err != nil {
		t.Fatal(err)
	}
	testpg.Exec(t, reader.String(), `CREATE ROLE reader LOGIN PASSWORD 'secret'`)
	testpg.Exec(t, reader.String(), `GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader`)
	reader.User = url.UserPassword("reader", "secret")
	t.Setenv("VARVE_METADATA_URL", reader.String())
	if _, err := runVarve(t, "broker"); err == nil || !strings.Contains(err.Error(),
		"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO reader") {
		t.Errorf("a role that may only read: %v", err)
	}
}
