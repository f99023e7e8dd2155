package kafkaops

import (
	"context"
	"slices"
	"time"
)

const (
	// A partition's first look-up covers firstWindow offsets, and each next one windowGrowth times as many. So a
	// reader that soon has enough does not wait for the indexes of years.
	firstWindow  = 1 << 16
	windowGrowth = 4
	// After a failure, the index is left alone for minIndexBackoff plus indexBackoffFactor times what the failure
	// took. So timeouts take a small part of a scan's time.
	minIndexBackoff    = time.Second
	indexBackoffFactor = 10
)

// A Skipper moves readers past offsets that cannot match a search. They still have to filter what they read. It is
// not safe for concurrent use, and a nil Skipper skips nothing.
type Skipper struct {
	index   Index
	search  Search
	windows map[PartitionName]*window
	retryAt time.Time
}

// A window is the offsets [first, end) of a partition, of which those below Next are looked up.
type window struct {
	first, end int64
	Candidates
}

// NewSkipper returns nil if the search has no condition.
func NewSkipper(index Index, search Search) *Skipper {
	if len(search.Keys) == 0 && search.Times.IsZero() {
		return nil
	}
	return &Skipper{index: index, search: search, windows: map[PartitionName]*window{}}
}

// Skip raises the First of each span, or with backward lowers its End, until the next offset to read may match or the
// span is empty. progress gets the numbers of skipped offsets. The spans are valid after an error, too: it only says
// why no more was skipped.
func (s *Skipper) Skip(ctx context.Context, spans []Span, backward bool, progress func(offsets int)) error {
	if s == nil {
		return nil
	}
	for {
		var missing []Span
		for i := range spans {
			span := &spans[i]
			before := span.End - span.First
			if w := s.advance(span, backward); w != nil {
				missing = append(missing, Span{span.PartitionInfo, w.Next, w.end})
			}
			progress(int(before - (span.End - span.First)))
		}
		began := time.Now()
		if len(missing) == 0 || began.Before(s.retryAt) {
			return nil
		}

		found, err := s.index(ctx, s.search, missing)
		if err != nil {
			s.retryAt = time.Now().Add(minIndexBackoff + indexBackoffFactor*time.Since(began))
			return err
		}
		for i, span := range missing {
			w := s.windows[span.PartitionName]
			w.Ranges, w.Next = append(w.Ranges, found[i].Ranges...), found[i].Next
		}
	}
}

// advance shortens a span by what is known. It returns the window to look up next, or nil if none is needed.
func (s *Skipper) advance(span *Span, backward bool) *window {
	for span.First < span.End {
		next := span.First
		if backward {
			next = span.End - 1
		}
		w := s.windows[span.PartitionName]
		if w == nil || next < w.first || next >= w.end {
			w = nextWindow(w, *span, backward)
			s.windows[span.PartitionName] = w
		}
		if next >= w.Next {
			return w
		}

		first, end := w.gapAround(next)
		switch {
		case first == end:
			return nil
		case backward:
			span.End = max(first, span.First)
		default:
			span.First = min(end, span.End)
		}
	}
	return nil
}

// nextWindow returns the window at the reader's end of a span. previous may be nil.
func nextWindow(previous *window, span Span, backward bool) *window {
	size := int64(firstWindow)
	if previous != nil {
		size = max(size, windowGrowth*(previous.end-previous.first))
	}
	size = min(size, span.End-span.First)
	first := span.First
	if backward {
		first = span.End - size
	}
	return &window{first, first + size, Candidates{Next: first}}
}

// gapAround returns the offsets without a match around one that is looked up. There are none if it is a candidate.
func (w *window) gapAround(offset int64) (first, end int64) {
	i, isCandidate := slices.BinarySearchFunc(w.Ranges, offset, func(c Candidate, offset int64) int {
		switch {
		case c.End <= offset:
			return -1
		case c.First > offset:
			return 1
		}
		return 0
	})
	if isCandidate {
		return offset, offset
	}
	first, end = w.first, w.Next
	if i > 0 {
		first = w.Ranges[i-1].End
	}
	if i < len(w.Ranges) {
		end = w.Ranges[i].First
	}
	return first, end
}
