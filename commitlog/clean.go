package commitlog

import (
	"errors"
	"time"

	"varve/commitlog/record"
)

// CleanOptions are what a pass of compaction may use.
type CleanOptions struct {
	Now      time.Time // zero: nobody knows the time, so tombstones and markers stay
	MapBytes int64     // log.cleaner.dedupe.buffer.size: memory for the keys of one pass
	// KeepTombstones has tombstones and markers stay even if their time is over.
	KeepTombstones bool
	// KeepTombstonesFrom does that only for the batches that reach this offset. nil: for none.
	KeepTombstonesFrom *int64
	// Throttle is told how many bytes were read or written, and waits as it likes
	// (log.cleaner.io.max.bytes.per.second). Its error ends the pass, which leaves the log as it
	// was. nil: no limit.
	Throttle func(bytes int) error
}

// Cleaned says what a pass of compaction did.
type Cleaned struct {
	From, To                int64 // offsets whose keys were looked at
	BytesRead, BytesWritten int64 // of the segments that were compacted, and of what is left of them
	Kept, Removed           int64 // records
}

// errChanged says that the log was truncated, trimmed or copied elsewhere under a pass: what it
// wrote is void.
var errChanged = errors.New("the log was truncated, trimmed or copied elsewhere while it was compacted")

// Clean compacts the log below d.To, as Dirty found it: of each key that occurs in [d.From, d.To),
// only the last record stays. Tombstones and transaction markers go delete.retention.ms after the
// first pass that could have removed them; aborted records go at once. What stays keeps its offset.
// Readers and the writer are not disturbed; a crash at any point leaves the old segments or the new
// ones. One goroutine at a time may clean a log; it need not be the writer. While older records are
// in the bucket only, tombstones and markers stay, for readers come to them from there. So do
// aborted records: the bucket may have more of their transaction, of which replicas have to know.
func (l *Log) Clean(d Dirty, o CleanOptions) (Cleaned, error) {
	if !l.cleaning.TryLock() { // somebody has taken hold of it since Dirty
		return Cleaned{From: d.From, To: d.From}, nil
	}
	defer l.cleaning.Unlock()

	if o.Throttle == nil {
		o.Throttle = func(int) error { return nil }
	}
	cfg := l.cfg.Load().Compaction
	p := &cleanPass{l: l, o: o, retention: cfg.DeleteRetention, copied: cfg.UploadTime > 0,
		last: l.producers.lastRecords(), done: Cleaned{From: d.From, To: d.From}, upTo: d.From}
	err := p.run(d)
	if errors.Is(err, errChanged) || errors.Is(err, errDropped) || l.closed.Load() {
		return p.done, nil // there will be another pass, or none
	}
	return p.done, err
}

// cleanPass is one pass over one log.
type cleanPass struct {
	l         *Log
	o         CleanOptions
	retention time.Duration
	copied    bool                 // the bucket has a copy of the log
	last      map[int64]lastRecord // by producer id
	done      Cleaned
	to        int64 // the end of what the pass reads
	since     int   // the log's generation before that
	history   int64 // what lies below is read from the bucket; 0: nothing is

	keys    *offsetMap
	upTo    int64 // keys of [done.From, upTo) are in the map
	roundTo int64 // the end of the last batch that is: it stays, if empty, so that the log's end is known
	txns    *cleanTxns
	purged  int64 // one beyond the last tombstone or marker that the current replacement leaves out; 0: none
}

// run reads the log twice: first the keys of what is dirty, then all segments up to there, which it
// rewrites.
func (p *cleanPass) run(d Dirty) error {
	p.to = d.To
	p.since = p.l.generation()
	v := p.l.view.Load()
	if !p.l.compactedUpTo(d.From) {
		return errChanged
	}
	first := v.find(d.From)
	n := 0 // segments that end at or below d.To
	for n < len(v.segments)-1 && v.endOf(n) <= d.To {
		n++
	}
	if first >= n {
		return p.conclude()
	}

	// Readers who come from older segments in the bucket need the tombstones and markers that follow.
	if local := max(v.base(), p.l.remoteCompacted.Load()); p.l.LogStart() < local {
		p.history = local
	}

	aborted, err := p.l.storedAborted(v.base(), d.To)
	if err != nil {
		return err
	}

	// There are no more keys than offsets, so a short range takes little memory.
	p.keys = newOffsetMap(p.o.MapBytes, d.To-d.From)
	p.txns = newCleanTxns(aborted, p.history)
	n, err = p.mapSegments(v, first, n)
	if err != nil {
		return err
	}

	// The first reading has used up its list of transactions.
	p.txns = newCleanTxns(aborted, p.history)
	ends := make([]int64, n)
	for i := range ends {
		ends[i] = v.endOf(i)
	}

	// Segments below the log start stay as they are: they may wait for their upload, and nobody
	// reads them here.
	at := min(v.find(p.l.LogStart()), n)
	if err := p.followTransactions(v.segments[:at]); err != nil {
		return err
	}
	for _, group := range groups(v.segments[at:n], ends[at:], p.l.cfg.Load().SegmentBytes) {
		at += len(group)
		if err := p.rewrite(group, ends[at-1]); err != nil {
			return err
		}
	}
	return p.conclude()
}

// followTransactions reads segments that the pass leaves as they are. The markers of their
// transactions stay then: whoever reads the log from its first segment on needs them.
func (p *cleanPass) followTransactions(segments []*segment) error {
	follow := func(b record.Batch) (err error) {
		if b.Control() {
			_, _, err = p.txns.marker(b)
		} else {
			p.txns.data(b)
		}
		return err
	}

	for _, s := range segments {
		if err := p.scan(s, s.base, follow); err != nil {
			return err
		}
	}
	return nil
}

// conclude notes how far the log is compacted, unless that was cut off since.
func (p *cleanPass) conclude() error {
	l := p.l
	l.structure.Lock()
	defer l.structure.Unlock()
	if l.generation() != p.since || l.closed.Load() {
		return errChanged
	}

	// A log that is begun anew gets its next generation first. The pass may have begun in between.
	if !l.compactedUpTo(p.done.From) {
		return errChanged
	}
	l.compacted.Store(p.upTo)
	p.done.To = p.upTo
	return nil
}

// compactedUpTo reports whether nothing below offset is left to compact. That ends when the log is
// truncated or begun anew, or gets earlier segments back.
func (l *Log) compactedUpTo(offset int64) bool {
	return offset <= max(l.compacted.Load(), l.storedStart(l.view.Load()))
}

// mapSegments takes the keys of the segments [first, n) of v into the map. It returns n, or how
// many segments are to be compacted if the map is full before: those behind keep all.
func (p *cleanPass) mapSegments(v *view, first, n int) (int, error) {
	for i := first; i < n; i++ {
		full, err := p.mapKeys(v.segments[i])
		if err != nil {
			return 0, err
		}
		if full {
			return i + 1, nil
		}
		p.upTo = v.endOf(i)
	}
	return n, nil
}

// scan calls f with every batch of a segment that ends at or behind from.
func (p *cleanPass) scan(s *segment, from int64, f func(b record.Batch) error) error {
	file, err := s.acquire()
	if errors.Is(err, errDropped) {
		return errChanged
	}
	if err != nil {
		return err
	}
	defer s.release()

	scan := batchScan{file: file, end: s.size()}
	if from > s.base {
		if scan.pos, err = s.floor(from); err != nil {
			return err
		}
	}

	for scan.next() {
		if err := p.o.Throttle(len(scan.batch)); err != nil {
			return err
		}
		if scan.batch.LastOffset() < from {
			continue
		}
		if err := f(scan.batch); err != nil {
			return err
		}
	}

	if scan.bad != "" && p.l.truncated(s) {
		return errChanged // what was read may be what was cut off
	}
	if scan.bad != "" {
		return &CorruptionError{s.path(logSuffix), scan.pos, -1, scan.bad}
	}
	if scan.err != nil {
		return storageError("compacting", scan.err)
	}
	return nil
}

var errMapFull = errors.New("no more keys fit")

// mapKeys takes the last offsets of a segment's keys into the map. full is true if not all of them
// found room.
func (p *cleanPass) mapKeys(s *segment) (full bool, err error) {
	err = p.scan(s, p.done.From, func(b record.Batch) error {
		var err error

		// The records of an aborted transaction do not count. They would remove the committed
		// value of their key.
		if b.Control() {
			_, _, err = p.txns.marker(b)
		} else if aborted := p.txns.data(b); !aborted {
			err = p.mapBatch(b)
		}
		if err != nil {
			return err
		}
		p.upTo = b.LastOffset() + 1
		p.roundTo = b.LastOffset() + 1
		return nil
	})
	if errors.Is(err, errMapFull) {
		return true, nil
	}
	return false, err
}

// mapBatch takes the keys of one batch into the map. It fails with errMapFull, and upTo is then the
// offset of the first record that found no room.
func (p *cleanPass) mapBatch(b record.Batch) error {
	return b.Walk(0, func(r *record.Record) error {
		offset := r.Offset(b)
		if r.Key == nil || offset < p.done.From {
			return nil
		}

		// A full map still takes newer offsets of the keys that it has.
		if p.keys.full() && p.keys.get(r.Key) < 0 {
			p.upTo = offset
			return errMapFull
		}
		p.keys.put(r.Key, offset)
		return nil
	})
}
