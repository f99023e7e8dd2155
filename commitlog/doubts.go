package commitlog

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"varve/commitlog/record"
)

// Recovery makes transaction indexes and producer snapshots without the batches that it cannot
// read. Such a hole may have had records or markers of any producer. The snapshots behind it prove
// nothing, because an earlier recovery may have written them. So only the snapshot before the hole
// and the sound batches tell which entries of the indexes are surely right.

// A Doubt says that the indexes may be wrong about a transaction that began at From or later, and
// that may have ended in the segment which has offset At.
type Doubt struct{ From, At int64 }

// Doubts tells what may be wrong in the sealed segments that end at or below upTo. holed is true if
// recovery could not read a batch there, so that the producer snapshots behind it may lack an open
// transaction. Then Doubts reads the segments from there on, but each one only once. The result may
// tell of later segments, too.
//
// REQUIRES: upTo is not above the high watermark, and compaction has left no gaps in the log.
func (l *Log) Doubts(ctx context.Context, upTo int64) (doubts []Doubt, holed bool, err error) {
	since := l.generation()
	start := l.LogStart()
	v := l.view.Load()
	first := slices.IndexFunc(v.segments, func(s *segment) bool {
		return slices.ContainsFunc(s.lacks(), func(lost lostRange) bool { return lost.blind && lost.to > start })
	})
	if first < 0 || v.endOf(first) > upTo {
		return nil, false, nil
	}

	// The caller owns the search meanwhile. A second caller begins another one.
	s := v.segments[first]
	d := s.doubts.Swap(nil)
	if d == nil || d.since != since || d.isOutdated(v) {
		if d, err = l.beginDoubting(s.base, since); err != nil {
			return nil, true, err
		}
	}
	for i := v.find(d.next); i+1 < len(v.segments) && v.endOf(i) <= upTo && ctx.Err() == nil; i++ {
		if err := d.read(v.segments[i], v.endOf(i)); err != nil {
			// d has a part of the segment, and is given up. Verify notes a bad sector as damage.
			return nil, true, errors.Join(err, l.Verify(v.segments[i].base))
		}
	}
	doubts = slices.Clone(d.found)
	s.doubts.Store(d)
	return doubts, true, ctx.Err()
}

// doubting is a search for doubts that has come to offset next.
type doubting struct {
	since     int // the log's generation
	next      int64
	holes     []*segment // one entry for each hole
	firstHole int64
	producers map[int64]trail
	found     []Doubt
}

// A trail is what the sound batches tell of a producer.
type trail struct {
	epoch    int16
	sequence int32 // of its last record, -1: none in this epoch
	open     int64 // where its open transaction began, -1: it has none
	sureAt   int   // how many holes had been passed when open was last known to be right
}

func (l *Log) beginDoubting(base int64, since int) (*doubting, error) {
	state, err := l.producersAt(base, time.Now())
	if err != nil {
		return nil, err
	}
	d := &doubting{since: since, next: base, producers: map[int64]trail{}}
	for _, p := range state.info() {
		d.producers[p.ProducerID] = trail{epoch: p.Epoch, sequence: p.LastSequence, open: p.TxnStartOffset}
	}
	return d, nil
}

// isOutdated reports whether a segment in which d has met a hole is sound by now. v is the log.
func (d *doubting) isOutdated(v *view) bool {
	return slices.ContainsFunc(d.holes, func(s *segment) bool {
		return s.damage.Load() == nil || v.segments[v.find(s.base)] != s
	})
}

// read takes in the segment s, which ends at end. Damage that has come since recovery is a hole,
// too.
func (d *doubting) read(s *segment, end int64) error {
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()

	scan := &batchScan{file: file, end: s.size(), epoch: -1, upTo: end}
	for scan.pos < scan.end && scan.err == nil {
		at := scan.pos
		if !scan.next() {
			scan.skip(at, d.next)
			scan.bad = ""
			continue
		}

		b := scan.batch
		if b.BaseOffset() != d.next {
			d.passHole(s, end)
		}
		if b.BaseOffset() >= d.next && b.LastOffset() < end {
			d.take(b)
			d.next = b.LastOffset() + 1
		}
	}
	if scan.err != nil && s.damage.Load() == nil {
		return storageError("reading a segment", scan.err)
	}
	if d.next < end {
		d.passHole(s, end)
	}
	d.next = end
	return nil
}

// passHole notes a hole at next, in the segment s, which ends at end. It may have had the marker of
// any transaction that is open there.
func (d *doubting) passHole(s *segment, end int64) {
	if len(d.holes) == 0 {
		d.firstHole = d.next
	}
	d.holes = append(d.holes, s)

	oldest := int64(math.MaxInt64)
	for _, p := range d.producers {
		if p.open >= 0 {
			oldest = min(oldest, p.open)
		}
	}
	if oldest < end {
		d.found = append(d.found, Doubt{From: oldest, At: end - 1})
	}
}

// take takes in a sound batch.
func (d *doubting) take(b record.Batch) {
	if !b.Transactional() {
		return
	}
	p, known := d.producers[b.ProducerID()]
	if !known {
		p = trail{sequence: -1, open: -1}
	}
	if p.epoch != b.ProducerEpoch() {
		p.epoch = b.ProducerEpoch()
		p.sequence = -1
	}

	if b.Control() {
		// A commit makes no entry, wherever its transaction began.
		if marker, _, err := record.ParseMarker(b); p.sureAt < len(d.holes) && (err != nil || !marker.Commit) {
			d.found = append(d.found, Doubt{From: d.firstHole, At: b.LastOffset()})
		}
		p.open = -1
		p.sureAt = len(d.holes)
	} else {
		// If no sequence number is missing, no hole had records of this transaction.
		if p.open < 0 && b.BaseSequence() == p.sequence+1 {
			p.sureAt = len(d.holes)
		}
		if p.open < 0 {
			p.open = b.BaseOffset()
		}
		p.sequence = b.LastSequence()
	}
	d.producers[b.ProducerID()] = p
}
