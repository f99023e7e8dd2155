package postgres_test

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/migrations"
)

func TestMigrateUpAndDown(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	url := testpg.EmptyURL(t)
	migrate := func(direction string, want int) {
		t.Helper()
		if got, err := postgres.Migrate(t.Context(), url, direction, nil); err != nil || got != want {
			t.Fatalf("%s: version %d, %v; want %d", direction, got, err, want)
		}
	}
	tables := func() (n int) {
		t.Helper()
		err := connect(t, url).QueryRow(t.Context(),
			`SELECT count(*) FROM pg_tables WHERE schemaname = 'public' AND tablename <> 'schema_migrations'`).Scan(&n)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	migrate("version", 0)
	migrate("down", 0)
	for range 2 {
		migrate("up", migrations.Version)
		migrate("up", migrations.Version)
		led(t, openURL(t, url))
		for v := migrations.Version - 1; v >= 0; v-- {
			migrate("down", v)
		}
		if n := tables(); n != 0 {
			t.Errorf("%d tables left", n)
		}
	}

	if _, err := postgres.Migrate(t.Context(), url, "sideways", nil); err == nil {
		t.Error("no error for a direction that does not exist")
	}
}

// TestMigrateInterrupted: a migration that was interrupted leaves its mark in schema_migrations.
// The next one goes on from there, whether the interrupted one had done its work or not.
func TestMigrateInterrupted(t *testing.T) {
	for name, c := range map[string]struct {
		url         func(testing.TB) string
		interrupted int // the version that was being migrated to
	}{
		"before its transaction": {testpg.EmptyURL, 1},
		"after its transaction":  {testpg.URL, migrations.Version},
	} {
		t.Run(name, func(t *testing.T) {
			url := c.url(t)
			conn := connect(t, url)
			exec(t, conn, `CREATE TABLE IF NOT EXISTS schema_migrations
				(version bigint NOT NULL PRIMARY KEY, dirty boolean NOT NULL)`)
			exec(t, conn, `INSERT INTO schema_migrations VALUES ($1, true)
				ON CONFLICT (version) DO UPDATE SET dirty = true`, c.interrupted)

			if got, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil || got != migrations.Version {
				t.Fatal(got, err)
			}
			led(t, openURL(t, url))
		})
	}
}

// Several brokers start at once on an empty database: each waits for the one that migrates, and
// does not take its half-done work for an interrupted one.
func TestBrokersMigrateTogether(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for range 5 {
		url := testpg.EmptyURL(t)
		var wg sync.WaitGroup
		for range 6 {
			wg.Go(func() {
				if got, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil || got != migrations.Version {
					t.Error(got, err)
				}
			})
		}
		wg.Wait()
	}
}

// While brokers are upgraded one after the other, those of the version before may still be
// restarted.
func TestMigrateLeavesANewerSchemaAlone(t *testing.T) {
	url := testpg.URL(t)
	conn := connect(t, url)
	exec(t, conn, `UPDATE schema_migrations SET version = version + 1`)
	exec(t, conn, `INSERT INTO schema_applied (version) SELECT max(version) + 1 FROM schema_applied`)
	if got, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil || got != migrations.Version+1 {
		t.Fatal(got, err)
	}
}

// lines is a log that hands on each of its lines.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// Somebody reads a table that a migration changes, for as long as a dump takes: the migration
// waits, and nobody waits for it.
func TestMigrateBehindADump(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	url := testpg.URL(t)
	newBroker(1).join(t, openURL(t, url))
	for v := migrations.Version; v > 7; v-- {
		if _, err := postgres.Migrate(t.Context(), url, "down", nil); err != nil {
			t.Fatal(err)
		}
	}

	old := connect(t, url) // a broker of that version, with its limit for a heartbeat
	exec(t, old, `SET lock_timeout = '2s'`)

	dump := connect(t, url)
	exec(t, dump, `SET application_name = 'pg_dump'`)
	exec(t, dump, `BEGIN`)
	exec(t, dump, `LOCK TABLE broker IN ACCESS SHARE MODE`)

	log := make(lines)
	done := make(chan error)
	go func() {
		v, err := postgres.Migrate(t.Context(), url, "up", slog.New(slog.NewTextHandler(log, nil)))
		if err == nil && v != migrations.Version {
			err = fmt.Errorf("version %d", v)
		}
		done <- err
	}()

	// While the migration waits, brokers go on, and the log names who holds it up.
	for range 2 {
		awaitWaiting(t, url, 1)
		exec(t, old, `UPDATE broker_lease SET expires_at = clock_timestamp() + ttl`)
		if line := <-log; !strings.Contains(line, "pg_dump") {
			t.Error(line)
		}
	}

	exec(t, dump, `COMMIT`)
	for {
		select {
		case <-log: // it had begun to wait again
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
			return
		}
	}
}

// Brokers read segments while the indexes are built that find out what forks share: that takes long
// where there are many. Only migrations 35, 44, 48 and 60 wait for readers: they add columns, which takes a moment.
func TestSegmentsAreReadWhileTheyAreIndexed(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	url := testpg.URL(t)
	reader, watcher := connect(t, url), connect(t, url)
	for from, to := range map[int]int{24: 34, 35: 43, 44: 47, 48: 59, 60: migrations.Version} {
		migrateDown(t, url, from)
		exec(t, reader, `BEGIN`)
		exec(t, reader, `SELECT FROM remote_segment`)

		var migration sync.WaitGroup
		migration.Go(func() {
			if v, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil || v != migrations.Version {
				t.Errorf("version %d, %v", v, err)
			}
		})
		err := testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
			return watcher.QueryRow(t.Context(), `SELECT FROM schema_applied WHERE version = $1`, to).Scan()
		})
		if err != nil {
			t.Errorf("version %d is not reached beside a reader: %v", to, err)
		}
		exec(t, reader, `COMMIT`)
		migration.Wait()
	}
}

// A program does not work on a schema that lacks what it needs, and says how to mend it.
func TestAnOlderSchemaIsRefused(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	if _, err := postgres.Migrate(t.Context(), url, "down", nil); err != nil {
		t.Fatal(err)
	}
	for _, url := range []string{url, testpg.EmptyURL(t)} {
		if _, err := postgres.Open(t.Context(), postgres.Config{URL: url}); err == nil ||
			!strings.Contains(err.Error(), "varve migrate up") {
			t.Error(err)
		}
	}
}

// Many applications have a table schema_migrations: that of another one is left as it is.
func TestAnotherApplicationsMigrationsStay(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, table := range []string{`(version bigint NOT NULL PRIMARY KEY, dirty boolean NOT NULL)`,
		`(version varchar PRIMARY KEY, done boolean)`} {
		url := testpg.EmptyURL(t)
		testpg.Exec(t, url, `CREATE TABLE schema_migrations `+table)
		testpg.Exec(t, url, `INSERT INTO schema_migrations VALUES (5, false)`)
		for _, direction := range []string{"version", "up", "down"} {
			if _, err := postgres.Migrate(t.Context(), url, direction, nil); err == nil ||
				!strings.Contains(err.Error(), "another application") {
				t.Errorf("%s: %v", direction, err)
			}
		}
		if n := testpg.Count(t, url, `SELECT count(*) FROM schema_migrations WHERE version::text = '5'`); n != 1 {
			t.Error("the other application's version is gone")
		}

		// In a schema of its own, Varve finds room beside the other application.
		testpg.Exec(t, url, `CREATE SCHEMA varve`)
		if got, err := postgres.Migrate(t.Context(), url+"&search_path=varve,public", "up", nil); err != nil ||
			got != migrations.Version {
			t.Error(got, err)
		}
	}

	if _, err := postgres.Migrate(t.Context(), testpg.EmptyURL(t)+"&search_path=kafka", "up", nil); err == nil ||
		!strings.Contains(err.Error(), "(kafka)") {
		t.Error(err)
	}
}

// A dump of the data alone is restored by a script with an empty search path: topics keep their
// configurations.
func TestRestoreOfTheDataAlone(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	id := topic(t, openURL(t, url), "flights")
	conn := connect(t, url)
	exec(t, conn, `SELECT set_config('search_path', '', false)`)
	exec(t, conn, `INSERT INTO public.topic_config VALUES ('`+id.String()+`', 'retention.ms', '-1')`)
}
