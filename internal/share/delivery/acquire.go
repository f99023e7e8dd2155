package delivery

import (
	"slices"
	"sort"
	"time"

	"varve/internal/share/sharestate"
)

// Batch describes a record batch of the log.
type Batch struct {
	First, Last int64 // offsets, inclusive
	Empty       bool  // it has no records
	Control     bool  // it is a transaction marker, which is never delivered: some clients would not acknowledge it
	Aborted     bool  // its records were aborted, and the group reads committed records only
}

// Fetch is a member's request for records, and what was read for it.
type Fetch struct {
	Member      string
	MaxRecords  int
	BatchSize   int  // new ranges are split at the first batch boundary after this many offsets
	RecordLimit bool // keep to MaxRecords, rather than round up to whole batches
	// Offset is where the read began: a result of NextOffset, however old.
	Offset int64
	// Batches ascend, and are all that the log has from Offset to the last of them. Offsets in none of them
	// are archived. One Empty batch can stand for a hole that no batch follows.
	Batches []Batch
}

// NextOffset returns where to read. ok is false if nothing can be acquired until another event, because the
// window is full or the partition is paused.
func (p *Partition) NextOffset() (offset int64, ok bool) {
	for i := range p.spans {
		if p.spans[i].acquirable() {
			return p.spans[i].First, !p.Paused()
		}
	}
	return p.end, !p.Paused() && p.free() > 0
}

// free returns how many more records the window can take, which is negative after MaxRecordLocks was lowered.
func (p *Partition) free() int64 { return int64(p.settings.MaxRecordLocks) - p.unfinished(p.end) }

// Acquire locks records of f.Batches for a member, and returns their ranges in ascending order. If there are
// none, ask NextOffset again: the batches may have been holes, or gone to others.
func (p *Partition) Acquire(f Fetch, now time.Time) ([]sharestate.Range, Effects) {
	if p.Paused() || f.MaxRecords <= 0 || len(f.Batches) == 0 || f.Offset > p.end {
		return nil, p.effects(now)
	}
	f.RecordLimit = f.RecordLimit || p.settings.RecordLimit
	ranges := p.acquire(f, false, now)
	if slices.ContainsFunc(f.Batches, func(b Batch) bool { return b.Aborted }) {
		// Aborted records count against MaxRecords, as in Kafka, unless the member would get nothing.
		if ranges = p.archiveAborted(ranges, f.Batches); len(ranges) == 0 {
			ranges = p.acquire(f, true, now)
		}
	}
	for _, r := range ranges {
		p.totals.Delivered += r.Last - r.First + 1
		if r.DeliveryCount > 1 {
			p.totals.Redelivered += r.Last - r.First + 1
		}
	}
	return ranges, p.effects(now)
}

// An acquisition is one pass over the offsets that were read.
type acquisition struct {
	Fetch
	window   *window
	deadline time.Time
	room     int64 // how many more records are wanted
	end      int64 // of the window before this pass
	free     int64 // how many more records it can take
	ranges   []sharestate.Range
}

func (p *Partition) acquire(f Fetch, skipAborted bool, now time.Time) []sharestate.Range {
	a := acquisition{Fetch: f, window: &p.window, deadline: p.lockDeadline(now), end: p.end}
	last := f.Batches[len(f.Batches)-1].Last
	p.extend(last + 1)
	holes := p.skipHoles(f, skipAborted)
	a.free = int64(p.settings.MaxRecordLocks) - p.unfinished(a.end)
	if a.room = min(int64(f.MaxRecords), a.free); a.room <= 0 {
		// A full window still delivers what is inside it.
		a.room, last = min(int64(f.MaxRecords), a.end-f.Offset), min(last, a.end-1)
	}

	for next := max(p.start, f.Batches[0].First); next <= last && a.room > 0; {
		s := p.spans[p.find(next)]
		to := min(s.Last, last)
		switch {
		case s.unread():
			a.deliver(next, to)
		case s.acquirable():
			to = min(s.batch.first+s.batch.size-1, last)
			a.redeliver(next, to, s.batch.size, p.settings.DeliveryLimit)
		}
		next = to + 1
	}

	p.trim(a.end)
	for _, h := range holes {
		if h.first < p.end { // a later fetch finds the others again
			p.dirty = true
			p.lost.Compacted += h.compacted
		}
	}
	return a.ranges
}

// A hole is offsets that skipHoles has archived.
type hole struct{ first, compacted int64 }

// skipHoles archives the offsets that were read and have nothing to deliver.
func (p *Partition) skipHoles(f Fetch, skipAborted bool) (holes []hole) {
	next := f.Offset
	for _, b := range f.Batches {
		var others int64
		compacted := p.skip(next, b.First-1)
		if b.Control || b.Aborted && (skipAborted || b.Empty) {
			others = p.skip(b.First, b.Last)
		} else if b.Empty {
			compacted += p.skip(b.First, b.Last)
		}
		if compacted+others > 0 {
			holes = append(holes, hole{min(next, b.First), compacted})
		}
		next = max(next, b.Last+1)
	}
	return holes
}

// batchesFrom returns the batches that end at offset or later.
func batchesFrom(batches []Batch, offset int64) []Batch {
	return batches[sort.Search(len(batches), func(i int) bool { return batches[i].Last >= offset }):]
}

// deliver acquires unread offsets from first on, and at most to last.
func (a *acquisition) deliver(first, last int64) {
	if last-first >= a.room {
		last = min(last, batchesFrom(a.Batches, first+a.room-1)[0].Last)
	}
	if first >= a.end {
		// A batch that does not fit is cut where the member has enough, so that others get some of it.
		if last-first >= a.free {
			last = first + a.room - 1
		}
		a.free -= last - first + 1
	}

	for _, b := range batchesFrom(a.Batches, first) {
		if a.RecordLimit || b.First > last {
			break
		}
		if b.First-first >= int64(max(a.BatchSize, 1)) {
			a.deliverBatch(first, b.First-1)
			first = b.First
		}
	}
	a.deliverBatch(first, last)
}

func (a *acquisition) deliverBatch(first, last int64) {
	for s := range a.window.cut(first, last) {
		s.batch = inFlightBatch{first, last - first + 1}
	}
	if a.RecordLimit {
		last = min(last, first+a.room-1)
	}
	a.ranges = append(a.ranges, a.lock(first, last))
}

// redeliver acquires the Available offsets from first to last, which are of one in-flight batch of that size.
//
// A record that crashes its consumer should not take its neighbors to the delivery limit. So from half the
// limit on a batch is delivered apart from others, halved each time, and the last delivery is of one record.
func (a *acquisition) redeliver(first, last, size int64, limit int) {
	threshold := max(2, (limit+1)/2)
	var available, ranges []sharestate.Range
	throttled := false
	for s := range a.window.cut(first, last) {
		if s.acquirable() {
			available = append(available, s.Range)
			throttled = throttled || int(s.DeliveryCount) >= threshold
		}
	}
	if throttled && len(a.ranges) > 0 {
		a.room = 0
		return
	}
	most, taken, halved := size, int64(0), false
	if a.RecordLimit {
		most = a.room
	}
	for _, r := range available {
		switch count := int(r.DeliveryCount); {
		case limit > 2 && count == limit-1:
			most = 1
		case count >= threshold && !halved:
			halved = true
			// Kafka ignores a fraction that the delivery has already reached.
			if fraction := max(1, size>>(count-threshold+1)); fraction > taken {
				most = min(most, fraction)
			}
		}
		n := min(r.Last-r.First+1, most-taken)
		if n <= 0 {
			break
		}
		ranges = appendRange(ranges, a.lock(r.First, r.First+n-1))
		taken += n
	}
	a.ranges = append(a.ranges, ranges...)
	if throttled {
		a.room = 0
	}
}

// lock acquires the offsets from first to last, which are in one span.
func (a *acquisition) lock(first, last int64) sharestate.Range {
	r := sharestate.Range{First: first, Last: last, State: sharestate.Acquired}
	for s := range a.window.cut(first, last) {
		r.DeliveryCount = s.DeliveryCount + 1
		*s = span{Range: r, batch: s.batch, member: a.Member, deadline: a.deadline}
	}
	a.room -= last - first + 1
	return r
}

// archiveAborted archives the aborted records among those just acquired, and returns the others.
func (p *Partition) archiveAborted(acquired []sharestate.Range, batches []Batch) (rest []sharestate.Range) {
	for _, r := range acquired {
		for _, b := range batchesFrom(batches, r.First) {
			if b.First > r.Last {
				break
			}
			if b.Aborted {
				for s := range p.cut(max(b.First, r.First), min(b.Last, r.Last)) {
					*s = span{Range: s.Range}
					s.State, p.dirty = sharestate.Archived, true
				}
			}
		}
		var parts []sharestate.Range
		for s := range p.overlapping(r.First, r.Last) {
			if s.State == sharestate.Acquired {
				parts = appendRange(parts, s.Range)
			}
		}
		rest = append(rest, parts...)
	}
	return rest
}
