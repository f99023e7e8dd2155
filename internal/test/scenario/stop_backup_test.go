package scenario

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

const rareBackups = "varve.backup.interval.ms=3600000"

func TestAStartAndTheLastStopMakeABackup(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, rareBackups).addBroker().addBroker()
	awaitBackupAfter(t, c.brokers[0], time.Unix(0, 0))
	c.create()
	c.fill(third, 0, 3)
	c.commit(1)

	first := len(c.backups())
	c.brokers[2].Stop(t)
	if n := len(c.backups()); n != first {
		t.Errorf("%d backups by a broker that was not the last", n-first)
	}
	c.commit(2)
	c.built.StopAll(t)

	database := testpg.EmptyURL(t)
	if said, err := c.tryRestore(database, "--disks-lost"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	if at := testpg.Count(t, database, `SELECT off FROM grp_offset`); at != 2 {
		t.Errorf("the group is at %d, want 2", at)
	}
}

func TestAStopWithoutItsBackupFails(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	var refuses atomic.Bool
	store := buckettest.Kind{Conditions: true, Refuse: func(r *http.Request) *buckettest.Answer {
		if refuses.Load() && r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/backup/") {
			return &buckettest.Answer{Status: http.StatusForbidden, Code: "AccessDenied"}
		}
		return nil
	}}.NewStore()
	c := testcluster.New(t, inprocess.Run(), testcluster.MockBucket(store),
		testcluster.Set("varve.shutdown.timeout.ms", "10000")) // the least that leaves the default time for closing

	refuses.Store(true)
	err := c.Broker(1).TryStop()
	if !testcluster.IsNotBackedUp(err) || !strings.Contains(err.Error(), "keep Postgres") {
		t.Errorf("%v, want exit status 4", err)
	}
}
