package cli

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/dev"
	"varve/internal/configfile"
	"varve/internal/test/testpg"
)

// TestProducersGoOnAfterARestore: a producer has an epoch for each transaction, and commits several
// after the last backup. So the log knows a later epoch than the restored Postgres. One more
// transaction is open when Postgres is lost. It holds up no consumer, and a new producer with the
// same transactional id commits at its first try.
func TestProducersGoOnAfterARestore(t *testing.T) {
	useProcesses(t)
	for name, disksLost := range map[string]bool{"the disk survives": false, "the disk is lost": true} {
		t.Run(name, func(t *testing.T) {
			c := startLosable(t, testpg.URL(t), map[string]*string{})
			producer := func() *kgo.Client {
				// No time-out may end a transaction for the test.
				return c.client(kgo.TransactionalID("till"), kgo.TransactionTimeout(10*time.Minute))
			}
			var want []string
			commit := func(p *kgo.Client, value string) {
				t.Helper()
				beginWith(t, p, value)
				mustEnd(t, p, kgo.TryCommit)
				want = append(want, value)
			}

			old := producer()
			commit(old, "before the backup")
			awaitBackup(t, c.broker)
			backup := time.Now()
			awaitBackupAfter(t, c.broker, backup)
			for i := range 5 {
				commit(old, fmt.Sprint("after the backup: ", i))
			}

			// The first segment has six records with their markers, and the first large record.
			c.wantCommitted(want...)
			plain := c.client()
			mustProduce(t, plain, large(1))
			mustProduce(t, plain, large(2))
			beginWith(t, old, "open")
			awaitTiered(t, plain, 13)

			until := []string{"--until", backup.Format(time.RFC3339Nano)}
			if disksLost {
				c.restore(testpg.URL(t), until...)
				want = append(want, "1")
			} else {
				c.restoreBesideTheDisk(testpg.URL(t), until...)
				want = append(want, "1", "2")
			}

			mustProduce(t, c.client(), "later")
			want = append(want, "later")
			c.wantCommitted(want...)
			commit(producer(), "after the restore")
			c.wantCommitted(want...)
		})
	}
}

// restoreBesideTheDisk is restore for a broker that keeps its disk.
func (c *losable) restoreBesideTheDisk(database string, flags ...string) {
	c.t.Helper()
	c.broker.kill(c.t)
	if said, err := runRestore(c.t, c.bucket, database, flags...); err != nil {
		c.t.Fatalf("%v\n%s", err, said)
	}

	settings, err := configfile.SettingsInFile(c.config)
	if err != nil {
		c.t.Fatal(err)
	}
	settings["varve.metadata.url"] = database
	if err := dev.WriteProperties(c.config, settings); err != nil {
		c.t.Fatal(err)
	}
	c.broker, c.addr = startConfigured(c.t, c.config)
}
