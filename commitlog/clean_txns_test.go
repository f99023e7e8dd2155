package commitlog

import "testing"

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
