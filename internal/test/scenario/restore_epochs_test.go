package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestProducersGoOnAfterARestore: a producer has an epoch for each transaction, and commits several
// after the last backup. So the log knows a later epoch than the restored Postgres. One more
// transaction is open when Postgres is lost. It holds up no consumer, and a new producer with the
// same transactional id commits at its first try.
func TestProducersGoOnAfterARestore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, disksLost := range map[string]bool{"the disk survives": false, "the disk is lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startKillable(t, fastTails, fastRetention)
			c.create(smallSegments)
			producer := func() *kgo.Client { return c.newClient(kgo.TransactionalID("till")) }
			var want []string
			commit := func(p *kgo.Client, value string) {
				t.Helper()
				beginWith(t, p, value)
				mustEnd(t, p, kgo.TryCommit)
				want = append(want, value)
			}

			old := producer()
			commit(old, "before the backup")
			awaitBackup(t, c.brokers[0])
			backup := time.Now()
			awaitBackupAfter(t, c.brokers[0], backup)
			for i := range 5 {
				commit(old, fmt.Sprint("after the backup: ", i))
			}

			// The first segment has six records with their markers, and the first large record.
			c.wantCommitted(want...)
			plain := c.client
			mustProduce(t, plain, large(1))
			mustProduce(t, plain, large(2))
			beginWith(t, old, "open")
			awaitTiered(t, plain, 13)
			c.awaitTail(15)

			until := []string{"--until", backup.Format(time.RFC3339Nano)}
			if disksLost {
				c.restore(testpg.URL(t), until...)
			} else {
				c.restoreBesideTheDisk(testpg.URL(t), until...)
			}

			mustProduce(t, c.client, "later")
			want = append(want, "1", "2", "later")
			c.wantCommitted(want...)
			commit(producer(), "after the restore")
			c.wantCommitted(want...)
		})
	}
}

// restoreBesideTheDisk is restore for a broker that keeps its disk.
func (c *tieredCluster) restoreBesideTheDisk(database string, flags ...string) {
	c.t.Helper()
	c.lose()
	if said, err := c.tryRestore(database, flags...); err != nil {
		c.t.Fatalf("%v\n%s", err, said)
	}
	c.reconfigure("varve.metadata.url=" + database)
	c.start(0)
	c.client = c.newClient()
}
