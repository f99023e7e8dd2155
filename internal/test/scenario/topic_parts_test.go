package scenario

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

// TestRemovedRecordsOfACompactedTopic: somebody deletes records up to the middle of an aborted
// transaction. They come back without the aborted one, also when compaction and a new copy have
// dropped what told of the abort. What is removed from that copy comes back apart from them.
func TestRemovedRecordsOfACompactedTopic(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, withCopies, fastRetention, fastCleaner)
	c.create(smallSegments, fastUploads, "cleanup.policy=compact,delete", "min.cleanable.dirty.ratio=0",
		"min.compaction.lag.ms=3600000")
	restore := func(as, want, flags string) (said string) {
		t.Helper()
		said = c.says("topic restore flights --records --as " + as + " " + flags)
		c.wantAll(as, want)
		return said
	}

	// Two large records do not fit into one segment. So the marker is in a later one.
	c.put(c.client, "flights", "a=0", "b=1", "a=2", "b=3")
	aborting := c.newClient(kgo.TransactionalID("aborting"))
	check(t, aborting.BeginTransaction())
	c.put(aborting, "flights", "aborted="+large(4))
	c.put(c.client, "flights", "c="+large(5))
	mustEnd(t, aborting, kgo.TryAbort)
	awaitTiered(t, c.client, 7)

	c.deleteRecords(5)
	const first = "0:a=0 1:b=1 2:a=2 3:b=3"
	if said := restore("at-once", first, ""); strings.Contains(said, "count as aborted") {
		t.Errorf("the copy has the marker, but:\n%s", said)
	}

	c.put(c.client, "flights", "c=small")
	awaitTiered(t, c.client, 8)
	c.set("flights", "min.compaction.lag.ms=0")
	c.brokers[0].Await(t, "the bucket has a new copy of a compacted log")
	restore("replaced", first, "")

	c.deleteRecords(8)
	if said := restore("later", first, ""); !strings.Contains(said, "--part 2") {
		t.Errorf("the other part is not named:\n%s", said)
	}
	restore("second", "7:c=small", "--part 2")
}

// TestRemovedRecordsThatNoCopyHad: they are in the active segment of a compacted topic when a
// client deletes them. The command has them uploaded.
func TestRemovedRecordsThatNoCopyHad(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	atBothLevels(t, func(t *testing.T, level ...string) {
		c := startTiered(t, level...)
		c.create("cleanup.policy=compact,delete")
		c.put(c.client, "flights", "a=1", "b=2")
		c.deleteRecords(2)
		c.says("topic restore flights --records --as back")
		c.wantAll("back", "0:a=1 1:b=2")
	})
}
