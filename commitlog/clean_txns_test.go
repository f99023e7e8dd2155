package commitlog

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestCompactionKeepsTheEntryOfTheMarker: segments that came back from the bucket list a
// transaction twice. One entry ends where a gap once began, and would not cover the later records.
func TestCompactionKeepsTheEntryOfTheMarker(t *testing.T) {
	whole := AbortedTxn{ProducerID: 5, LastOffset: 9, LastStableOffset: 10}
	txns := newCleanTxns([]AbortedTxn{whole, {ProducerID: 5, LastOffset: 2}}, 0)
	txns.data(producerBatch{id: 5, n: 3, transactional: true}.build())
	abort := marker(5, 0, false, 1)
	abort.SetBaseOffset(9)
	if _, kept, err := txns.marker(abort); err != nil || kept == nil || *kept != whole {
		t.Errorf("the index keeps %+v, want %+v: %v", kept, whole, err)
	}
}

// TestAMarkerStaysWithItsRemovedRecords: the records of a transaction wait on the disk below the
// log start, and its marker is in the next segment. A move to another directory reads the log from
// its first segment on. Without the marker, the transaction would be open there for ever.
func TestAMarkerStaysWithItsRemovedRecords(t *testing.T) {
	for name, commit := range map[string]bool{"commit": true, "abort": false} {
		t.Run(name, func(t *testing.T) {
			l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
			mustAppend(t, l, producerBatch{id: 5, n: 1, transactional: true}.build(), 1)
			mustRoll(t, l)
			mustAppend(t, l, marker(5, 0, commit, 1), 1)
			writeKeys(t, l, rand.New(rand.NewPCG(1, 1)), 3)
			mustRoll(t, l)
			if err := l.SetLogStart(1); err != nil {
				t.Fatal(err)
			}

			// An empty marker gets its time in one pass, and goes in a later one.
			for pass := range 3 {
				l.compacted.Store(0)
				clean(t, l, time.UnixMilli(1_700_000_000_000).Add(time.Duration(pass)*2*time.Hour), 1<<20)
			}
			if b := batchesIn(t, contents(t, l, 1, l.End()))[0]; !b.Control() || b.Count() != 1 {
				t.Errorf("the marker has gone: the log begins with %d records at %d", b.Count(), b.BaseOffset())
			}
		})
	}
}
