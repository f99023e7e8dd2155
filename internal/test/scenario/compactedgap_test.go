package scenario

import (
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// TestEverybodyNamesTheGapOfACopy: the only replica of a compacted topic has a damaged segment, and
// uploads pass it. Then Postgres and the disk are lost. Nobody takes the copy for a whole one.
func TestEverybodyNamesTheGapOfACopy(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startKillable(t, withCopies, fastTails)
	c.create(smallSegments, fastUploads, noUploads, "cleanup.policy=compact", "min.compaction.lag.ms=3600000")
	c.fill(large, 0, 3)
	c.rot(0, 1, 0)
	c.set("flights", "remote.log.copy.disable=false")
	c.brokers[0].Await(t, "the copy of a compacted log has skipped records")

	c.refuses("tier verify flights --max-rate 0", "1 to 1")
	c.refuses("topic fork flights forked", "the copy in the bucket lacks offsets 1 to 1")
	awaitBackup(t, c.brokers[0])

	said := c.restoreWithLoss()
	if !strings.Contains(said, "offsets 1 to 1 are not in the bucket") ||
		!strings.Contains(said, "deleted keys may return") {
		t.Errorf("the command says\n%s", said)
	}
	c.brokers[0].Await(t, "a compacted log has begun anew from a copy with a gap")
	c.awaitVerdict("cluster health", 1, "LOSS flights-0")
	c.says("tier accept-loss flights")
	c.awaitVerdict("cluster health", 0, "LOSSES ok")
}
