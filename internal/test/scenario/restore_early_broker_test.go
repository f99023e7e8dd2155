package scenario

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// Postgres comes back empty, and a broker without node.id starts before the restore.
func TestEarlyBrokerWaitsForTheRestore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, disks := range []string{"kept", "lost"} {
		t.Run(disks, func(t *testing.T) {
			t.Parallel()
			c := startTiered(t, fastBackups)
			c.create("varve.upload.max.age.ms=100")
			c.produce(c.client, "a", "b")
			c.awaitBucket(2)
			c.lose()

			database, web, dir := testpg.EmptyURL(t), testcluster.FreeAddress(t), c.logDirs[0]
			var flags []string
			if disks == "lost" {
				dir, flags = t.TempDir(), []string{"--disks-lost"}
			}
			config := writeText(t, "varve.properties", strings.Join([]string{"log.dirs=" + dir,
				"listeners=PLAINTEXT://" + c.built.Address(1), "varve.http.listen=" + web,
				"varve.metadata.url=" + database, "varve.bucket.url=file://" + c.bucket}, "\n"))
			early := testcli.StartProgram(t, "broker", "--config", config)
			early.Await(t, "waiting for a restore")
			wantPage(t, web+"/livez", "200 ok")
			wantPage(t, web+"/readyz", "503 the metadata database is empty")
			wantPage(t, web+"/syncz", "run `varve restore`")
			wantPage(t, web+"/metrics", "\nvarve_broker_waiting_for_restore 1")
			if n := testpg.Count(t, database, `SELECT count(*) FROM pg_tables WHERE schemaname = 'public'`); n > 0 {
				t.Errorf("the broker has created %d tables", n)
			}
			if files, err := os.ReadDir(dir); err != nil || disks == "lost" && len(files) > 0 {
				t.Errorf("the log directory has %v, %v", files, err)
			}

			// Neither an init container nor an operator who looks around spoils the database.
			_, err := runVarve(t, "migrate", "up", "--url", database)
			check(t, err)
			mustRefuse(t, "varve restore", "tier", "verify", "--config", config)

			testcli.RunAdvice(t, early.Said(), "restore", append(flags, "--config", config, "--wait=0")...)
			early.Await(t, "ready kafka=")
			wantPage(t, web+"/metrics", "\nvarve_broker_waiting_for_restore 0")
			c.expectRecords("flights", "0:a", "1:b")
			early.Stop(t)
		})
	}
}

// wantPage wants text in the status code and the body of a response.
func wantPage(t *testing.T, address, text string) {
	t.Helper()
	resp, err := http.Get("http://" + address)
	check(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if got := fmt.Sprintf("%d %s", resp.StatusCode, body); err != nil || !strings.Contains(got, text) {
		t.Errorf("%s: %v, want %q in %s", address, err, text, got)
	}
}

func TestMigrateWaitsForARestore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	database := testpg.URL(t)
	_, unlock, err := postgres.LockRestore(t.Context(), database)
	check(t, err)
	defer unlock()
	p := testcli.StartProgram(t, "migrate", "up", "--url", database)
	p.Await(t, "waiting for `varve restore` to end")
	unlock()
	check(t, p.End(t))
}

func TestRunningBrokerLeavesAnEmptyDatabaseRestorable(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startKillable(t)
	c.create("varve.upload.max.age.ms=100")
	c.produce(c.client, "a", "b")
	c.awaitBucket(2)

	c.sql.Exec(t, `ALTER SCHEMA public RENAME TO lost`)
	c.sql.Exec(t, `CREATE SCHEMA public`)
	c.sql.Exec(t, `ALTER EXTENSION btree_gist SET SCHEMA public`)
	_, err := runVarve(t, "migrate", "up", "--url", c.url)
	check(t, err)
	c.brokers[0].Await(t, "run `varve restore`")
	c.restore(c.url)
	c.expectRecords("flights", "0:a", "1:b")
}
