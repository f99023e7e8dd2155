package commitlog

import (
	"fmt"
	"io"
	"time"
)

// Indexes are what belongs to the bytes of a sealed segment, as its files have it.
type Indexes struct {
	Index, TimeIndex []byte
	TxnIndex         []byte // nil without aborted transactions
	ProducerSnapshot []byte // at the end of the segment
}

// MakeIndexes makes the indexes of a segment that begins at offset base from its bytes: the first
// size bytes of log, which are whole, sound batches. before is the producer snapshot at base: it
// tells where transactions began that end in this segment. Without one, nothing is known of
// producers there. interval is index.interval.bytes.
func MakeIndexes(log io.ReaderAt, size, base int64, before []byte, interval int64) (Indexes, error) {
	state := &producers{}
	if len(before) > 0 {
		// No producer expires here: the log that loads the new snapshot decides about that.
		var err error
		if state, err = decodeProducers(before, time.Time{}, 0); err != nil {
			return Indexes{}, fmt.Errorf("the producer snapshot at offset %d: %w", base, err)
		}
	}

	var out Indexes
	s := newSegment(nil, "", base)
	x := &index{}
	scan := batchScan{file: log, end: Position(size)}
	for scan.next() {
		b := scan.batch
		if b.Control() && b.ProducerID() >= 0 { // before update, which forgets where the transaction began
			txn, aborts, err := state.aborts(b)
			if err != nil {
				return Indexes{}, fmt.Errorf("the marker at offset %d: %w", b.BaseOffset(), err)
			}
			if aborts {
				out.TxnIndex = txn.append(out.TxnIndex)
			}
		}
		if err := state.update(b); err != nil {
			return Indexes{}, fmt.Errorf("the batch at offset %d: %w", b.BaseOffset(), err)
		}
		s.count(x, b, scan.pos.Add(-b.Size()), interval)
	}
	if scan.err != nil {
		return Indexes{}, scan.err
	}
	if scan.bad != "" {
		return Indexes{}, fmt.Errorf("position %d: %s", scan.pos, scan.bad)
	}

	// A sealed segment ends its time index with its greatest timestamp.
	x.addTime(s.maxTs.Load(), uint32(s.w.maxTsOffset-base))
	out.Index, out.TimeIndex = x.bytes()
	out.ProducerSnapshot = state.encode()
	return out, nil
}
