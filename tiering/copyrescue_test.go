package tiering_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/base/blame"
	"varve/metadata"
	"varve/tiering"
)

// startRescuing starts a topic with compact,delete whose removed records can be restored for an
// hour. Its copy has the offsets [0, 1) and [1, 2). The tier does not run.
func startRescuing(t *testing.T, adjust ...func(*tiering.Config)) *ledger {
	t.Helper()
	l := startLedger(t, map[string]string{"cleanup.policy": "compact,delete"}, adjust...)
	l.undelete.Store(int64(time.Hour))
	l.segmentOf("a")
	l.segmentOf("b")
	l.upload()
	return l
}

// segmentOf seals a segment with one batch of keys.
func (l *ledger) segmentOf(keys ...string) {
	l.t.Helper()
	l.put(strings.Repeat("x", 1000), keys...)
	l.seal()
}

func (l *ledger) upload() {
	l.t.Helper()
	must(l.t, l.tier.UploadOnce(l.t.Context(), l.partition))
}

// remove raises the log start as the leader does for a client, with an entry in the ledger.
func (l *ledger) remove(offset int64) {
	l.t.Helper()
	ctx := blame.WithCause(l.t.Context(), blame.Cause{Who: "alice", Why: "DeleteRecords"})
	if _, err := l.store.RaiseLogStart(ctx, l.partition.Key(), 1, l.partition.LeaderEpoch(), offset); err != nil {
		l.t.Fatal(err)
	}
	eventually(l.t, func() bool { return l.partition.Offsets().LogStart == offset })
}

// TestRemovedRecordsDoNotWaitForAnOldBroker: nothing is added to a copy while such a broker is
// registered, which may be for weeks.
func TestRemovedRecordsDoNotWaitForAnOldBroker(t *testing.T) {
	t.Parallel()
	l := startRescuing(t, func(c *tiering.Config) {
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{2: {}}}
		c.Image = func() *metadata.Image { return im }
	})
	l.remove(2)
	l.expectFirst(2)
}

// TestRemovedRecordsAreAddedToACopy: retention overtakes the uploads while the bucket does not
// answer. The records wait on the disk, and become one part with those that the copy had.
func TestRemovedRecordsAreAddedToACopy(t *testing.T) {
	t.Parallel()
	l := startRescuing(t)
	goOn := l.hang()
	l.segmentOf("c")
	l.put("in the active segment", "d")
	l.set("retention.ms", "1")
	l.runUntil(func() bool { return l.partition.Offsets().LogStart == 4 })
	l.passes(3)
	if got := l.borders(); !slices.Equal(got, []int64{1, 2}) {
		t.Fatalf("%v is live, want the segment to which the records are to be added", got)
	}

	goOn()
	l.awaitRestorable(0, 4)
	l.wantRemoved("[0,1)[1,2)[2,3)[3,4)")
}

// TestRemovedRecordsComeBeforeANewCopy: later records overwrite a removed one, and are compacted.
// The old copy gets the removed one as it was, and is replaced then.
func TestRemovedRecordsComeBeforeANewCopy(t *testing.T) {
	t.Parallel()
	l := startRescuing(t)
	for range 3 {
		l.segmentOf("c")
	}
	l.remove(3)
	l.compact()
	l.tier.NoteDamagedCopy(l.live()[0])
	l.upload()
	l.wantRemoved("[0,1)[1,2)[2,3)|")
	if got := l.borders(); !slices.Equal(got, []int64{3, 5}) {
		t.Errorf("the bucket has %v", got)
	}
}

// TestRemovedRecordsThatWereCompactedAreGivenUp: their segment lacks the tombstone of a value in
// the copy. The next one does not come back together with that value.
func TestRemovedRecordsThatWereCompactedAreGivenUp(t *testing.T) {
	t.Parallel()
	var said log
	l := startRescuing(t, tellingTo(&said))
	l.put("", "a")
	for range 3 {
		l.segmentOf("c")
		l.compact()
	}
	l.segmentOf("d")
	l.remove(7)
	l.upload()
	l.wantRemoved("[0,1)[1,2)[6,7)")
	if !strings.Contains(said.String(), "they were compacted") {
		t.Errorf("the log has %s", said.String())
	}
}

// TestTheLogBeginsInASegmentThatTheCopyLacks: the segment can be restored when it is uploaded. A
// new copy keeps it, and does not count as another removal.
func TestTheLogBeginsInASegmentThatTheCopyLacks(t *testing.T) {
	t.Parallel()
	l := startRescuing(t)
	l.segmentOf("c", "d")
	l.remove(3)
	l.upload()
	l.wantRemoved("[0,1)[1,2)[2,4)")

	l.tier.NoteDamagedCopy(l.live()[0])
	l.upload()
	l.wantRemoved("[0,1)[1,2)[2,4)|")
}
