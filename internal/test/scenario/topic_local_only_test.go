package scenario

import (
	"strings"
	"testing"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// TestATrimOfATopicWithoutUploadsIsUndone: somebody deletes the records of a topic that is kept out
// of the bucket. They outlast a restart, and an erasure reaches them. They come back once the
// operator has run the command that the restore names.
func TestATrimOfATopicWithoutUploadsIsUndone(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	// The disk of the test may be more than half full.
	c := startTiered(t, fastRetention, "varve.undelete.disk.max.percent=100",
		without("varve.log.dir.free.min.bytes", "the machine's disk may be nearly full"))
	c.create("remote.storage.enable=false")
	c.produce(c.client, "first", forgotten, "last")
	c.deleteRecords(3)
	const kept = "varve_tier_local_restorable_bytes"
	c.awaitMetric(kept, isPositive)
	c.brokers[0].Stop(t)
	c.start(0)
	c.awaitMetric(kept, isPositive)
	c.awaitSays("topic deleted", `LEADERS' DISKS\nflights +\S+Z +1 +0\.0\n`)
	c.produce(c.client, "later")
	c.expectRecords("flights", "3:later")

	if holders := c.holders(); len(holders) != 1 || !strings.HasPrefix(holders[0], c.logDirs[0]) {
		t.Fatalf("the key is in %q, want one file of the broker", holders)
	}
	c.expect(true, "erase flights --key "+forgotten)
	if holders := c.holders(); len(holders) > 0 {
		t.Fatalf("the key is still in %q", holders)
	}

	c.says("topic restore flights --records --dry-run", `only on the brokers' disks.*\nnothing was changed`)
	said := c.expect(false, "restore flights --records --as back", "only on the brokers' disks")
	testcli.RunAdvice(t, said, "topic alter-config", "--brokers", c.addr)
	c.says("topic restore flights --records --as back", `0 +3 +0 to 2 .*DeleteRecords\n`)
	c.expectRecords("back", "0:first", "2:last")
	c.awaitMetric(kept, isZero)
}
