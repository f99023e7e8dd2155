package compact

import (
	"math"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/tiering/internal/segment"
)

// transactions follows those of a scan, and flags the records that are not committed. A record counts as committed only
// if the scan finds its marker, and no transaction index says otherwise: consumers go by the indexes, which also list
// transactions whose markers are lost.
type transactions struct {
	flags *flags

	open   map[int64]*transaction           // by producer
	listed map[int64][]commitlog.AbortedTxn // in the index of the current segment, by producer
	// cut has the producers whose transactions were open at a gap. Their next markers may be theirs.
	cut map[int64]bool
	// listedElsewhere has the offsets of markers that the index of another segment than their own lists. These stay,
	// because a consumer skips a listed producer's records until it finds the marker.
	listedElsewhere map[int64]bool
}

type transaction struct {
	firstOffset int64
	spans       []span
	isListed    bool
}

// A span is the records with the numbers [from, to).
type span struct{ from, to int64 }

func newTransactions(f *flags) *transactions {
	return &transactions{flags: f, open: map[int64]*transaction{}, cut: map[int64]bool{},
		listedElsewhere: map[int64]bool{}}
}

// beginSegment takes the transaction index of the segment with the offsets [base, end).
func (t *transactions) beginSegment(base, end int64, index []byte) {
	aborted, _ := commitlog.AppendAborted(nil, segment.SortAborted(index), 0, math.MaxInt64)
	t.listed = map[int64][]commitlog.AbortedTxn{}
	for _, a := range aborted {
		t.listed[a.ProducerID] = append(t.listed[a.ProducerID], a)
		if a.LastOffset < base || a.LastOffset >= end {
			t.listedElsewhere[a.LastOffset] = true
		}
	}
}

// endSegment notes which of the open transactions the index of the segment lists.
func (t *transactions) endSegment(end int64) {
	for producer, txn := range t.open {
		txn.isListed = t.isListed(producer, txn, end-1)
	}
}

// isListed reports whether an index so far aborts records of txn, which has reached offset last.
func (t *transactions) isListed(producer int64, txn *transaction, last int64) bool {
	// The entries ascend by their last offsets, and those that end before txn are needed no more.
	entries := t.listed[producer]
	for len(entries) > 0 && entries[0].LastOffset < txn.firstOffset {
		entries = entries[1:]
	}
	t.listed[producer] = entries
	return txn.isListed || len(entries) > 0 && entries[0].FirstOffset <= last
}

// addBatch notes a transactional batch whose records have the numbers of s.
func (t *transactions) addBatch(b record.Batch, s span) {
	txn := t.open[b.ProducerID()]
	if txn == nil {
		txn = &transaction{firstOffset: b.BaseOffset()}
		t.open[b.ProducerID()] = txn
	}
	if last := len(txn.spans) - 1; last >= 0 && txn.spans[last].to == s.from {
		txn.spans[last].to = s.to
		return
	}
	txn.spans = append(txn.spans, s)
}

// addMarker ends the transaction of a marker, and reports whether no batch of it is left.
func (t *transactions) addMarker(b record.Batch, m record.Marker) (isEmpty bool) {
	producer := b.ProducerID()
	txn, wasCut := t.open[producer], t.cut[producer]
	delete(t.open, producer)
	delete(t.cut, producer)

	switch {
	case txn == nil:
		return !wasCut
	case !m.Commit:
		t.flag(txn, removed|uncommitted)
	case t.isListed(producer, txn, b.LastOffset()):
		t.flag(txn, uncommitted)
	}
	return false
}

// cutOff leaves the open transactions undecided, at a gap or at the end of the scan. It returns the first offset of the
// oldest, or math.MaxInt64.
func (t *transactions) cutOff() (firstOffset int64) {
	firstOffset = math.MaxInt64
	for producer, txn := range t.open {
		t.flag(txn, uncommitted)
		t.cut[producer] = true
		firstOffset = min(firstOffset, txn.firstOffset)
	}
	clear(t.open)
	return firstOffset
}

func (t *transactions) flag(txn *transaction, which flag) {
	for _, s := range txn.spans {
		for n := s.from; n < s.to; n++ {
			t.flags.set(n, which)
		}
	}
}
