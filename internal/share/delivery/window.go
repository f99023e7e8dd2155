package delivery

import (
	"iter"
	"slices"
	"sort"
	"time"

	"varve/internal/share/sharestate"
)

// writeState is how far a change is on its way to the store. Nothing follows from it until it is stored.
type writeState int8

const (
	stored writeState = iota
	unwritten
	outstanding
)

// An inFlightBatch is offsets that were first acquired together. As in Kafka, they are redelivered together,
// and deliveries shrink to fractions of their number. It is zero for offsets that were never acquired.
type inFlightBatch struct{ first, size int64 }

// A span is consecutive offsets that are alike.
type span struct {
	sharestate.Range
	batch      inFlightBatch
	deadline   time.Time // of the lock, if Acquired
	released   time.Time // when its backoff began; zero: it has none, or that is over
	member     string    // the holder, or the sender of an unconfirmed acknowledgement
	ack        AckType   // that acknowledgement
	repeatable bool      // its write failed, so the member may send it again
	write      writeState
}

func (s *span) size() int64 { return s.Last - s.First + 1 }

func (s *span) finished() bool {
	return s.State == sharestate.Acknowledged || s.State == sharestate.Archived
}

func (s *span) backsOff() bool { return !s.released.IsZero() }

func (s *span) acquirable() bool {
	return s.State == sharestate.Available && s.write == stored && !s.backsOff()
}

func (s *span) unread() bool { return s.State == sharestate.Available && s.batch.size == 0 }

// hole reports whether the offsets have nothing to deliver.
func (s *span) hole() bool { return s.State == sharestate.Archived && s.DeliveryCount == 0 }

// A window is spans that cover the offsets from start up to end, exclusive.
type window struct {
	start, end int64
	spans      []span
	lost       sharestate.Losses
}

func load(p sharestate.Progress) window {
	w := window{start: p.StartOffset, end: p.StartOffset, lost: p.Lost}
	for _, r := range p.Ranges {
		w.extend(r.First)
		s := span{Range: r}
		if r.State == sharestate.Available {
			s.batch = inFlightBatch{r.First, s.size()}
		}
		w.spans, w.end = append(w.spans, s), r.Last+1
	}
	w.compact()
	return w
}

// progress returns what is to be stored. An acquired record is stored as it was before.
func (w *window) progress() sharestate.Progress {
	p := sharestate.Progress{StartOffset: w.start, Lost: w.lost}
	for i := range w.spans {
		r := w.spans[i].Range
		if r.State == sharestate.Acquired {
			r.State, r.DeliveryCount = sharestate.Available, r.DeliveryCount-1
		}
		switch {
		case r.First == p.StartOffset && w.spans[i].finished():
			p.StartOffset = r.Last + 1
		case r.State != sharestate.Available || r.DeliveryCount > 0:
			p.Ranges = appendRange(p.Ranges, r)
		}
	}
	return p
}

// appendRange appends r, or lengthens the last range if r continues it.
func appendRange(ranges []sharestate.Range, r sharestate.Range) []sharestate.Range {
	if n := len(ranges); n > 0 && continues(ranges[n-1], r) {
		ranges[n-1].Last = r.Last
		return ranges
	}
	return append(ranges, r)
}

func continues(a, b sharestate.Range) bool {
	return a.Last+1 == b.First && a.State == b.State && a.DeliveryCount == b.DeliveryCount && a.Cause == b.Cause
}

// extend adds unread offsets up to end, exclusive.
func (w *window) extend(end int64) {
	if end > w.end {
		w.spans = append(w.spans, span{Range: sharestate.Range{First: w.end, Last: end - 1}})
		w.end = end
	}
}

// trim ends the window at the first unread span that begins at from or later.
func (w *window) trim(from int64) {
	for i := w.find(from); i < len(w.spans); i++ {
		if w.spans[i].unread() {
			w.end, w.spans = w.spans[i].First, w.spans[:i]
		}
	}
}

// find returns the index of the first span that ends at offset or later.
func (w *window) find(offset int64) int {
	return sort.Search(len(w.spans), func(i int) bool { return w.spans[i].Last >= offset })
}

// split makes a span begin at offset if that is in the window, and returns find(offset).
func (w *window) split(offset int64) int {
	i := w.find(offset)
	if i == len(w.spans) || w.spans[i].First >= offset {
		return i
	}
	w.spans = slices.Insert(w.spans, i, w.spans[i])
	w.spans[i].Last, w.spans[i+1].First = offset-1, offset
	return i + 1
}

// overlapping yields the spans that have offsets from first to last. A split invalidates them.
func (w *window) overlapping(first, last int64) iter.Seq[*span] {
	return func(yield func(*span) bool) {
		for i := w.find(first); first <= last && i < len(w.spans) && w.spans[i].First <= last; i++ {
			if !yield(&w.spans[i]) {
				return
			}
		}
	}
}

// cut is overlapping, after splitting the spans that also have other offsets.
func (w *window) cut(first, last int64) iter.Seq[*span] {
	w.split(first)
	w.split(last + 1)
	return w.overlapping(first, last)
}

// skip turns the Available offsets from first to last into holes, and returns their number.
func (w *window) skip(first, last int64) (n int64) {
	if first > last {
		return 0
	}
	for s := range w.cut(first, last) {
		if s.State == sharestate.Available {
			*s = span{Range: sharestate.Range{First: s.First, Last: s.Last, State: sharestate.Archived}}
			n += s.size()
		}
	}
	return n
}

// compact moves the start past finished records, and merges spans that are alike.
func (w *window) compact() {
	n := 0
	for i := range w.spans {
		switch s := &w.spans[i]; {
		case n == 0 && s.finished() && s.write == stored:
			w.start = s.Last + 1
		case n > 0 && mergeable(&w.spans[n-1], s):
			w.spans[n-1].Last = s.Last
			w.spans[n-1].DeliveryCount = max(w.spans[n-1].DeliveryCount, s.DeliveryCount)
		default:
			if n != i {
				w.spans[n] = *s
			}
			n++
		}
	}
	w.spans = slices.Delete(w.spans, n, len(w.spans))
	if cap(w.spans) > 4*n+16 { // give back the memory of a burst
		w.spans = append([]span(nil), w.spans...)
	}
}

// mergeable ignores how records have finished, so that any number of them behind an unfinished one take one span.
func mergeable(a, b *span) bool {
	alike := a.finished() && b.finished() || continues(a.Range, b.Range) && a.batch == b.batch &&
		a.deadline.Equal(b.deadline) && a.released.Equal(b.released)
	return alike && a.write == b.write && a.member == b.member && a.ack == b.ack && a.repeatable == b.repeatable
}

// unfinished returns how many offsets below end count against MaxRecordLocks. No span may reach across end.
func (w *window) unfinished(end int64) (n int64) {
	for s := range w.overlapping(w.start, end-1) {
		if !s.finished() {
			n += s.size()
		}
	}
	return n
}
