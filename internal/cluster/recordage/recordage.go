// Package recordage finds out at a leader how old the record at an offset is, without reading the bucket.
package recordage

import (
	"context"
	"errors"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/replica"
	"varve/tiering"
)

// maxSkipped is over how many batches without records the search for the next record goes.
const maxSkipped = 100

// ErrUnknown says that there are records to read, but nothing tells cheaply how old they are.
var ErrUnknown = errors.New("the time of the next record is not known")

// A place is an offset of a partition.
type place struct {
	partition metadata.TopicPartition
	offset    int64
}

// A Finder caches times for one pass over many groups. It is not safe for concurrent use.
type Finder struct {
	tier   *tiering.Manager // nil without a bucket
	before map[place]time.Time
	found  map[place]time.Time
}

// New returns a Finder that knows what the one before has found. That may be nil.
func New(tier *tiering.Manager, before *Finder) *Finder {
	t := &Finder{tier: tier, found: map[place]time.Time{}}
	if before != nil {
		t.before = before.found
	}
	return t
}

// Age returns how old the first record from offset on was at now, and 0 if there is none.
func (t *Finder) Age(ctx context.Context, p *replica.Partition, offset int64, now time.Time) (time.Duration, error) {
	// Nobody can read any more what retention has removed.
	offsets := p.Offsets()
	at := place{p.Key(), max(offset, offsets.LogStart)}
	if at.offset >= offsets.HighWatermark {
		return 0, nil
	}

	written, known := t.found[at]
	if !known {
		written, known = t.before[at]
	}
	if !known {
		var err error
		if written, err = t.lookUp(ctx, p, at.offset, offsets); err != nil || written.IsZero() {
			return 0, err
		}
	}

	// A producer's clock may be ahead.
	t.found[at] = written
	return max(now.Sub(written), 0), nil
}

// lookUp returns the time of the first records from offset on, and the zero time if there are none.
func (t *Finder) lookUp(ctx context.Context, p *replica.Partition, offset int64, offsets replica.Offsets) (time.Time,
	error) {
	if err := ctx.Err(); err != nil {
		return time.Time{}, err
	}
	if offset >= offsets.LocalStart {
		return firstBatchTime(p.Log(), offset, offsets.HighWatermark)
	}
	if t.tier == nil {
		return time.Time{}, ErrUnknown
	}

	// The record's own time would cost a read of the bucket. The manifest has that of its segment.
	segments, err := t.tier.NextSegmentTimes(ctx, p.Key(), offset)
	if err != nil {
		return time.Time{}, err
	}
	if len(segments) == 0 {
		return time.Time{}, ErrUnknown
	}
	return timeOf(segments[0].MaxTimestamp)
}

// firstBatchTime returns the newest timestamp of the first batch with records between offset and
// end, and the zero time if there is none. Markers of transactions do not count: a group that has
// read all records often stands before one.
func firstBatchTime(log *commitlog.Log, offset, end int64) (time.Time, error) {
	for range maxSkipped {
		header, err := readHeader(log, offset, end)
		if header == nil {
			return time.Time{}, err
		}
		if !header.Control() && header.Count() > 0 {
			return timeOf(header.MaxTimestamp())
		}
		offset = header.LastOffset() + 1
	}
	return time.Time{}, ErrUnknown
}

// readHeader returns the header of the first batch between offset and end, without its records. It
// returns nil if there is no such batch, and with an error.
func readHeader(log *commitlog.Log, offset, end int64) (record.Batch, error) {
	s, err := log.Read(offset, end, 1, true)
	if err != nil {
		return nil, err
	}
	defer s.Release()

	// A batch in memory may lie in several pieces.
	header := make(record.Batch, record.HeaderSize)
	missing := header
	for _, piece := range s.Pieces {
		var n int
		if piece.File == nil {
			n = copy(missing, piece.Mem)
		} else if n, err = piece.File.ReadAt(missing[:min(len(missing), piece.Len)], piece.Pos); err != nil {
			return nil, err
		}

		missing = missing[n:]
		if len(missing) == 0 {
			return header, nil
		}
	}
	return nil, nil
}

// timeOf returns the time of a record's timestamp, which is negative if the record has none.
func timeOf(millis int64) (time.Time, error) {
	if millis < 0 {
		return time.Time{}, ErrUnknown
	}
	return time.UnixMilli(millis), nil
}
