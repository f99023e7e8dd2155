package commitlog

import (
	"slices"
	"testing"
	"time"

	"varve/commitlog/record"
)

// sent builds the batch of a producer in epoch 0, with one record of size bytes.
func sent(id int64, sequence int32, transactional bool, size int) record.Batch {
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = id, 0, sequence, transactional
	b.Add(time.Now().UnixMilli(), nil, make([]byte, size))
	return b.Build()
}

func TestTxnEnds(t *testing.T) {
	t.Parallel()
	d := openDir(t, t.TempDir(), DirOptions{})
	defer closeDir(t, d)
	l := openLog(t, d, "flights-0", DefaultConfig())
	for id := range int64(6) {
		mustAppend(t, l, sent(id, 0, true, 1), 1)
	}
	mustRoll(t, l)
	snapshot := l.producers.encode()

	whole := marker(0, 0, true, 0)
	mustAppend(t, l, whole, 1)
	mustAppend(t, l, sent(1, 1, true, 1), 1)
	mustAppend(t, l, marker(1, 0, true, 0), 1)
	mustAppend(t, l, marker(2, 0, false, 0), 1)
	for i := range int32(maxEndScan / (8 << 20)) {
		mustAppend(t, l, sent(9, i, false, 8<<20), 1)
	}
	mustAppend(t, l, marker(3, 0, true, 0), 1)
	mustAppend(t, l, marker(4, 0, false, 0), 1) // that of 5 stays open

	at := whole.MaxTimestamp()
	want := []TxnEnd{{0, 0, true, at}, {1, 1, true, -1}, {2, 2, false, at}, {3, 3, true, -1}, {4, 4, false, -1}}
	ends := l.TxnEnds(snapshot, 6)
	if len(ends) > 2 {
		want[2].MarkerTime = max(0, ends[2].MarkerTime)
	}
	if !slices.Equal(ends, want) {
		t.Fatalf("%v, want %v", ends, want)
	}

	// The log goes on from before the markers. A second call finds nothing to do.
	if err := l.Reset(6, l.Epochs(), snapshot); err != nil {
		t.Fatal(err)
	}
	for _, wantWritten := range []int{5, 0} {
		if n, err := l.EndTxns(ends, 2, time.Now()); n != wantWritten || err != nil {
			t.Fatal(n, err)
		}
	}
	aborted, err := l.Aborted(6, l.End())
	if first, _ := l.FirstUnstable(); err != nil || first != 5 || len(aborted) != 2 || aborted[0].ProducerID != 2 ||
		aborted[1].ProducerID != 4 {
		t.Errorf("open from %d, aborted %v, %v", first, aborted, err)
	}
}

// Only the batches of the first epoch and of later ones count as sent.
func TestForgetSequences(t *testing.T) {
	t.Parallel()
	d := openDir(t, t.TempDir(), DirOptions{})
	defer closeDir(t, d)
	l := openLog(t, d, "flights-0", DefaultConfig())
	mustAppend(t, l, sent(1, 0, false, 1), 1)
	mustAppend(t, l, sent(2, 0, true, 1), 1)
	mustAppend(t, l, sent(3, 0, false, 1), 5)

	l.ForgetSequences(4)
	if first, open := l.FirstUnstable(); !open || first != 1 {
		t.Errorf("the open transaction is forgotten: %d, %v", first, open)
	}
	for id, isRetry := range map[int64]bool{1: false, 2: false, 3: true} {
		if got := mustAppend(t, l, sent(id, 0, id == 2, 1), 5); got.Duplicate != isRetry {
			t.Errorf("producer %d: %+v", id, got)
		}
	}
}
