package manifest

import (
	"iter"
	"slices"
	"sort"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
)

// An Index has the live segments of a partition: the recent ones in memory, and of the older ones only a summary for
// each page. It never changes, and is safe for concurrent use.
type Index struct {
	segmentpage.Summary
	Oldest metadata.RemoteSegment // zero without segments

	pages  []segmentpage.Page
	recent *PackedRows // all that follow the pages
}

// A PageLoader returns the rows of a page. The methods of an Index pass its errors on.
type PageLoader func(segmentpage.Page) (*PackedRows, error)

// IndexOf returns an Index that has all of rows in memory, and so needs no PageLoader.
func IndexOf(rows []metadata.RemoteSegment) *Index {
	return newIndex(nil, PackRows(rows), metadata.RemoteSegment{})
}

// newIndex ignores oldest if there are no pages.
func newIndex(pages []segmentpage.Page, recent *PackedRows, oldest metadata.RemoteSegment) *Index {
	x := &Index{Oldest: oldest, pages: pages, recent: recent}
	for i := range pages {
		x.Extend(pages[i].Summary)
	}
	if x.Extend(recent.Summary); len(pages) == 0 {
		x.Oldest, _ = recent.Oldest()
	}
	return x
}

// edit is PackedRows.edit. If that may change a page, it returns x and false.
func (x *Index) edit(old []uuid.UUID, add *metadata.RemoteSegment) (_ *Index, ok bool) {
	if n := len(x.pages); n > 0 && (add == nil || add.BaseOffset < x.pages[n-1].To) {
		return x, false
	}
	return newIndex(x.pages, x.recent.edit(old, add), x.Oldest), true
}

// pageOf is SegmentOf for pages.
func (x *Index) pageOf(offset int64) int {
	return sort.Search(len(x.pages), func(i int) bool { return x.pages[i].To > offset })
}

// part returns the rows of page i, and for the number of pages the recent ones.
func (x *Index) part(load PageLoader, i int) (*PackedRows, error) {
	if i == len(x.pages) {
		return x.recent, nil
	}
	return load(x.pages[i])
}

// summary is the Summary of part i, and zero behind the last.
func (x *Index) summary(i int) (s segmentpage.Summary) {
	switch {
	case i < len(x.pages):
		return x.pages[i].Summary
	case i == len(x.pages):
		return x.recent.Summary
	}
	return s
}

// Next returns the first row that ends behind offset, and some that follow it. It returns nil if there is none.
func (x *Index) Next(load PageLoader, offset int64) ([]metadata.RemoteSegment, error) {
	part, err := x.part(load, x.pageOf(offset))
	if err != nil {
		return nil, err
	}
	return part.Next(offset), nil
}

// Rows returns the rows that end behind offset, and some before them if there are any.
func (x *Index) Rows(load PageLoader, offset int64) (rows []metadata.RemoteSegment, _ error) {
	if recent := x.recent.Recent(offset); len(x.pages) == 0 || len(recent) > 0 && recent[0].EndOffset <= offset {
		return recent, nil
	}
	for i := max(x.pageOf(offset)-1, 0); i <= len(x.pages); i++ {
		part, err := x.part(load, i)
		if err != nil {
			return nil, err
		}
		rows = append(rows, part.Rows()...)
	}
	return rows, nil
}

// Last returns the rows from which a log can be continued. Of the copy of a compacted log these are all: its open
// transactions may begin in any.
func (x *Index) Last(load PageLoader) ([]metadata.RemoteSegment, error) {
	if x.Copied {
		return x.Rows(load, 0)
	}
	return x.Rows(load, x.To)
}

// Outline returns the rows, with one for each page, as if its segments were merged. Such a row has no id.
func (x *Index) Outline() []metadata.RemoteSegment {
	rows := make([]metadata.RemoteSegment, len(x.pages), len(x.pages)+x.recent.Count)
	for i, p := range x.pages {
		rows[i] = metadata.RemoteSegment{BaseOffset: p.From, EndOffset: p.To, LogBytes: p.LogBytes,
			MaxTimestamp: p.Newest}
		if p.Copied {
			rows[i].Reason = metadata.CopyOfCompacted
		}
	}
	return append(rows, x.recent.Rows()...)
}

// Prefix is Outline with real rows at least at the first n places. exact is how many real ones it begins with.
func (x *Index) Prefix(load PageLoader, n int) (rows []metadata.RemoteSegment, exact int, _ error) {
	for i, p := range x.pages {
		if len(rows) >= n {
			return slices.Concat(rows, x.Outline()[i:]), len(rows), nil
		}
		part, err := load(p)
		if err != nil {
			return nil, 0, err
		}
		rows = append(rows, part.Rows()...)
	}
	return append(rows, x.recent.Rows()...), x.Count, nil
}

// FirstSince returns the first row that ends behind offset from and has a timestamp of at least ts, or nil.
func (x *Index) FirstSince(load PageLoader, from, ts int64) (*metadata.RemoteSegment, error) {
	for i := x.pageOf(from); i <= len(x.pages); i++ {
		if x.summary(i).Newest < ts {
			continue
		}
		part, err := x.part(load, i)
		if err != nil {
			return nil, err
		}
		for row := range part.Since(from, ts) {
			return &row, nil
		}
	}
	return nil, nil
}

// MaxTimestamp is PackedRows.MaxTimestamp. It loads at most two pages.
func (x *Index) MaxTimestamp(load PageLoader, from, upTo int64) (int64, error) {
	newest := x.recent.MaxTimestamp(from, upTo)
	for _, p := range x.pages[x.pageOf(from):] {
		switch {
		case p.From >= upTo || p.Newest <= newest:
		case from <= p.From && p.To <= upTo:
			newest = p.Newest
		default:
			part, err := load(p)
			if err != nil {
				return -1, err
			}
			newest = max(newest, part.MaxTimestamp(from, upTo))
		}
	}
	return newest, nil
}

// An AbortSource is a row that may tell of aborted transactions.
type AbortSource struct {
	Row       *metadata.RemoteSegment
	BeforeGap bool
}

// MayAbort yields the rows that end behind offset from, and have a transaction index or a gap after them. An error is
// the last value.
func (x *Index) MayAbort(load PageLoader, from int64) iter.Seq2[AbortSource, error] {
	return func(yield func(AbortSource, error) bool) {
		for i := x.pageOf(from); i <= len(x.pages); i++ {
			s := x.summary(i)
			gapFollows := s.To < x.summary(i+1).From
			if !s.HasTxnIndex && s.Gapless == s.From && !gapFollows {
				continue
			}
			part, err := x.part(load, i)
			if err != nil {
				yield(AbortSource{}, err)
				return
			}
			for row, gap := range part.mayAbort(from, gapFollows) {
				if !yield(AbortSource{row, gap}, nil) {
					return
				}
			}
		}
	}
}
