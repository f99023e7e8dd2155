package compact

import (
	"cmp"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/compaction"
)

// A filter says what stays of the batches of one group.
type filter struct {
	flags           *flags
	horizon         compaction.Horizon
	stampMs         int64
	listedElsewhere map[int64]bool // see transactions

	next int64 // the number of the next record
	// lastOffset ends the group's last batch. That stays, even if it is empty: a consumer does not get past offsets
	// without a batch until another one follows.
	lastOffset   int64
	goneMarkers  map[int64]int64 // the producers of removed aborts, by offset
	countRemoved int64
}

// apply is a segment.Rewrite.Filter.
func (f *filter) apply(_ int, b record.Batch) (out record.Batch, err error) {
	if b.Control() {
		out, err = f.control(b)
	} else {
		out, err = f.records(b)
	}
	if err = cmp.Or(err, f.flags.err); err != nil {
		return nil, err
	}

	if out == nil && b.LastOffset() == f.lastOffset {
		out = record.Empty(b)
	}
	return out, nil
}

func (f *filter) records(b record.Batch) (record.Batch, error) {
	first, count := f.next, int64(b.Count())
	f.next += count
	gone := f.flags.countRemoved(first, f.next)
	f.countRemoved += gone

	// Only a batch that loses some of its records is unpacked.
	switch gone {
	case count:
		return nil, nil
	case 0:
		return b, nil
	}
	number := first - 1
	out, _, err := record.Filter(b, func(*record.Record) bool {
		number++
		return !f.flags.has(number, removed)
	})
	return out, err
}

func (f *filter) control(b record.Batch) (record.Batch, error) {
	number := f.next
	f.next++
	if b.Count() == 0 {
		return nil, nil
	}
	m, isMarker, err := record.ParseMarker(b)
	if err != nil || !isMarker {
		return b, err
	}

	switch actionFor(b, f.flags.has(number, emptyMarker), f.horizon) {
	case stampMarker:
		return record.WithDeleteHorizon(b, f.stampMs)
	case unstampMarker:
		return withoutStamp(b, m), nil
	case removeMarker:
		if b.LastOffset() == f.lastOffset || f.listedElsewhere[b.LastOffset()] {
			return b, nil
		}
		if !m.Commit {
			f.goneMarkers[b.LastOffset()] = b.ProducerID()
		}
		f.countRemoved++
		return nil, nil
	default:
		return b, nil
	}
}

// dropsAbort is a segment.Rewrite.DropsAbort: an entry goes together with its marker.
func (f *filter) dropsAbort(a commitlog.AbortedTxn) bool {
	producer, isGone := f.goneMarkers[a.LastOffset]
	return isGone && producer == a.ProducerID
}
