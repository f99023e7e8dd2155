package segment

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
)

// A Transaction is known by its producer id and its first offset.
type Transaction struct{ Producer, First int64 }

// OpenTransactions lists the transactions that are open at the end of a segment with that bundle.
func OpenTransactions(row *metadata.RemoteSegment, b *Bundle) (open []Transaction, err error) {
	producers, err := commitlog.ReadSnapshot(b.Producers)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}
	for _, p := range producers {
		if p.TxnStartOffset >= 0 {
			open = append(open, Transaction{p.ProducerID, p.TxnStartOffset})
		}
	}
	return open, nil
}

// WithoutOutcome lists those of OpenTransactions of which the bundle does not say how they have ended.
func WithoutOutcome(row *metadata.RemoteSegment, b *Bundle) ([]Transaction, error) {
	open, err := OpenTransactions(row, b)
	return slices.DeleteFunc(open, func(t Transaction) bool {
		return slices.ContainsFunc(b.TxnEnds, func(e commitlog.TxnEnd) bool {
			return e.ProducerID == t.Producer && e.FirstOffset == t.First
		})
	}), err
}

// isInsideCopy reports whether a segment whose bundle has that section of Copy is not the last one
// of its copy. Its producer snapshot may lack a transaction then.
func isInsideCopy(section []byte, segment uuid.UUID) bool {
	return !bytes.HasSuffix(section, segment[:])
}

// TakeProducers gives b the producer state of from, the bundle of the segment old. b is that of a
// segment which takes the place of old, and ends at the same offset.
func TakeProducers(b *Bundle, old *metadata.RemoteSegment, from *Bundle) {
	// A fork gets no producers, and so loses the open transactions that the snapshot lists.
	losesOpen := old.Shares != nil && IsOpenBelow(from.Producers, old.EndOffset)
	b.MayLackOpen = from.MayLackOpen || losesOpen
	b.Producers = ProducersOf(old, from)
	b.TxnEnds, b.Undecided = from.TxnEnds, from.Undecided
}

// IsOpenBelow reports whether a producer snapshot may have an open transaction that began below
// offset. One that cannot be read may.
func IsOpenBelow(snapshot []byte, offset int64) bool {
	producers, err := commitlog.ReadSnapshot(snapshot)
	for _, p := range producers {
		if p.TxnStartOffset >= 0 && p.TxnStartOffset < offset {
			return true
		}
	}
	return err != nil
}

// SortAborted returns the joined indexes of several segments with entries that ascend by their last
// offsets. A fork that cuts the index relies on that order.
func SortAborted(index []byte) []byte {
	all, _ := commitlog.AppendAborted(nil, index, 0, math.MaxInt64)
	slices.SortStableFunc(all, func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	return commitlog.EncodeAborted(all)
}
