package scenario

import (
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// forkBetweenBatches makes a topic check, which is a fork of the first two batches of flights. The
// third one is in the same object, and has the key that tests erase.
func forkBetweenBatches(t *testing.T, c *tieredCluster) *tieredCluster {
	t.Helper()
	c.create()
	for _, key := range []string{"a", "b", forgotten} {
		c.produce(c.client, key)
	}
	c.expect(true, "fork flights check --offset 0:2")
	if n := len(c.objects(".log")); n != 1 {
		t.Fatalf("the bucket has %d segments, want only that of the original", n)
	}
	c.expectRecords("check", "0:a", "1:b")
	return c
}

// TestAForkWithoutObjectsIsRestored: a fork has written nothing to the bucket, and Postgres and the
// disk are lost. It comes back with its records, and with none behind its cut.
func TestAForkWithoutObjectsIsRestored(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := forkBetweenBatches(t, startKillable(t))
	awaitBackup(t, c.brokers[0])
	c.restore(testpg.URL(t))
	c.expectRecords("check", "0:a", "1:b")
}

// TestEraseBehindTheCutOfAFork: the fork does not have the key, but keeps an object that has it.
// The erasure in the original says so. That in the fork leaves nothing of the key, and all else.
func TestEraseBehindTheCutOfAFork(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := forkBetweenBatches(t, startTiered(t))
	c.expect(false, "erase flights --key "+forgotten, "stay for topic check", "NOT COMPLETE")
	c.expect(true, "erase check --key "+forgotten)
	c.expectRecords("check", "0:a", "1:b")
	if left := c.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}
}

// Only Postgres knows which segments a fork shares.
func TestAForkTriggersABackup(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, "varve.backup.interval.ms=3600000")
	before := time.Now()
	forkBetweenBatches(t, c)
	awaitBackupAfter(t, c.brokers[0], before)
}
