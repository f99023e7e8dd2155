package scenario

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const waitsOnCopy = "brokers of this cluster run with another"

// startOnCopy starts one more broker with the settings in a file, but with another database and an empty disk. It does
// not wait for it.
func startOnCopy(t *testing.T, original, database string) (p *testcli.Program, config, readyz string) {
	t.Helper()
	text, err := os.ReadFile(original)
	check(t, err)
	web := testcluster.FreeAddress(t)
	own := map[string]string{"node.id": "9", "log.dirs": t.TempDir(), "varve.metadata.url": database,
		"varve.http.listen": web, "varve.shutdown.timeout.ms": "5000"}

	var lines []string
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if name == "listeners" {
			listener, _, _ := strings.Cut(value, "://")
			own[name] = listener + "://" + testcluster.FreeAddress(t)
		} else if own[name] == "" {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	for name, value := range own {
		lines = append(lines, name+"="+value)
	}
	config = writeText(t, "varve.properties", strings.Join(lines, "\n"))
	return testcli.StartProgram(t, "broker", "--config", config), config, "http://" + web + "/readyz"
}

// wantWaitOnCopy checks that a broker of startOnCopy waits, and that everything says why.
func wantWaitOnCopy(t *testing.T, p *testcli.Program, config, readyz, database string) {
	t.Helper()
	p.Await(t, waitsOnCopy)
	resp, err := http.Get(readyz)
	check(t, err)
	defer resp.Body.Close()
	reason, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(reason), "stop all brokers") {
		t.Errorf("/readyz: %s %s, %v", resp.Status, reason, err)
	}

	said, err := testcli.VarveSays(t, "doctor", "--config", config)
	if err == nil || !strings.Contains(said, "this database is a copy") {
		t.Errorf("doctor: %v\n%s", err, said)
	}
	if testpg.Count(t, database, `SELECT count(*) FROM broker WHERE broker_id = 9`) > 0 {
		t.Error("the broker has joined")
	}
}

func TestABrokerWaitsOnADumpWhileTheOriginalHasBrokers(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, rareBackups)
	c.create()
	database := testpg.Server(t).URL()
	dumpDatabase(t, c.url)(database)

	broker, config, readyz := startOnCopy(t, c.config, database)
	wantWaitOnCopy(t, broker, config, readyz, database)

	// The last backup of the original is newer than the dump, and this broker remembers nothing.
	c.brokers[0].Stop(t)
	broker.Await(t, "may still be writing to the bucket")
	broker.Await(t, "older than the bucket's newest backup")
}

// Nothing in a database of the same server shows that it is a copy, so the broker logs in to the others, and asks.
func TestABrokerWaitsOnADumpInTheSameServer(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startSafeCluster(t)
	database := testpg.EmptyURL(t)
	dumpDatabase(t, databaseOf(t, c.Config))(database)

	broker, config, readyz := startOnCopy(t, c.Config, database)
	wantWaitOnCopy(t, broker, config, readyz, database)
}

func databaseOf(t *testing.T, config string) string {
	t.Helper()
	text, err := os.ReadFile(config)
	check(t, err)
	_, rest, _ := strings.Cut(string(text), "varve.metadata.url=")
	url, _, _ := strings.Cut(rest, "\n")
	return url
}

// A promoted standby is a copy for as long as the old primary serves brokers, and no longer.
func TestABrokerWaitsOnAStandbyUntilTheOldPrimaryStops(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	primary := testpg.Server(t)
	standby := primary.Standby()
	c := newTiered(t, primary.URL(), rareBackups).addBroker()

	// A standby that lacks something of the newest backup would need a restore.
	awaitBackupAfter(t, c.brokers[0], time.Unix(0, 0))
	var written string
	check(t, testpg.TryScan(t.Context(), primary.URL(), `SELECT pg_current_wal_lsn()::text`, &written))
	eventually(t, func() error {
		var one int
		query := `SELECT 1 WHERE pg_last_wal_replay_lsn() >= '` + written + `'`
		return testpg.TryScan(t.Context(), standby.URL(), query, &one)
	})
	standby.Promote()

	broker, config, readyz := startOnCopy(t, c.config, standby.URL())
	wantWaitOnCopy(t, broker, config, readyz, standby.URL())

	primary.Stop()
	broker.Await(t, "ready kafka=")
	c.brokers[0].Broker.StopInOutage(t)
}

func TestPostgresIsMovedWithAllBrokersStopped(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for name, start := range map[string]func(*tieredCluster){
		"together": func(c *tieredCluster) { c.built.StartAll(c.t) },
		"one by one": func(c *tieredCluster) {
			c.start(0)
			c.start(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			database := testpg.Server(t).URL() // first, so that it outlasts the brokers
			c := startTiered(t).addBroker()
			c.createOn("flights", []int32{1, 2})
			c.produce(c.client, "a", "b")
			c.built.StopAll(t)
			dumpDatabase(t, c.url)(database)

			c.reconfigure("varve.metadata.url=" + database)
			start(c)
			c.expectRecords("flights", "0:a", "1:b")
			for _, b := range c.built.Brokers() {
				if said := b.LogText(t); strings.Contains(said, "is a copy") {
					t.Errorf("a broker has waited:\n%s", said)
				}
			}
			if said, _ := testcli.VarveSays(t, "doctor", "--config", c.config); strings.Contains(said, "is a copy") {
				t.Error(said)
			}
		})
	}
}

// The old brokers may run on after a restore has taken the bucket from them.
func TestABrokerStartsAfterATakeOver(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for _, flags := range []string{"--take-over", "--take-over --disks-lost"} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			c := startKillable(t)
			awaitBackup(t, c.brokers[0])
			database := testpg.URL(t)
			if said, err := c.tryRestore(database, words(flags)...); err != nil {
				t.Fatalf("%v\n%s", err, said)
			}

			broker, _, _ := startOnCopy(t, c.config, database)
			broker.Await(t, "ready kafka=")
			c.brokers[0].Kill(t)
		})
	}
}
