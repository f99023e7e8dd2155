package manifest

import (
	"iter"
	"slices"
	"sort"

	"github.com/google/uuid"

	"varve/metadata"
)

// pageRows is the most rows of a page. Every read unpacks one, which takes microseconds, so none stay unpacked.
const pageRows = 64

// PackedRows are the live segments of a partition, in pages that take a quarter of the rows' memory. A broker may lead
// millions of segments, and hardly ever reads most of them. The rows never change: an edit makes new PackedRows, which
// share the other pages. All methods are safe for concurrent use.
type PackedRows struct {
	summary
	pages []*page // by offset; none is empty
}

// A summary tells what is asked for often, without unpacking. It is zero without rows.
type summary struct {
	Count    int
	From, To int64 // the first offset, and one past the last
	OwnBytes int64 // of the objects that no other topic has uploaded
	LogBytes int64 // of the records of all rows
	Smallest int64 // the bytes of records of the row that has fewest
	Copied   bool  // some row belongs to the copy of a compacted log

	hasTxnIndex  bool  // some row has one
	gapless      int64 // from this offset on, the rows have all up to the last
	maxTimestamp int64
}

func summaryOf(row *metadata.RemoteSegment) summary {
	s := summary{Count: 1, From: row.BaseOffset, To: row.EndOffset, LogBytes: row.LogBytes, Smallest: row.LogBytes,
		Copied: row.Reason == metadata.CopyOfCompacted, hasTxnIndex: row.HasTxnIndex, gapless: row.BaseOffset,
		maxTimestamp: row.MaxTimestamp}
	if row.Shares == nil {
		s.OwnBytes = row.ObjectBytes() + row.IdxBytes
	}
	return s
}

// extend adds the rows that follow those of s.
func (s *summary) extend(next summary) {
	if s.Count == 0 {
		*s = next
		return
	}
	if next.gapless != s.To {
		s.gapless = next.gapless
	}
	s.To = next.To
	s.Count += next.Count
	s.OwnBytes += next.OwnBytes
	s.LogBytes += next.LogBytes
	s.Smallest = min(s.Smallest, next.Smallest)
	s.maxTimestamp = max(s.maxTimestamp, next.maxTimestamp)
	s.Copied = s.Copied || next.Copied
	s.hasTxnIndex = s.hasTxnIndex || next.hasTxnIndex
}

type page struct {
	data []byte
	summary
}

func packPages(rows []metadata.RemoteSegment) (pages []*page) {
	var data []byte
	for some := range slices.Chunk(rows, pageRows) {
		// A row differs little from the one before it, and so does what they share.
		var own, shared rowCoder
		g := &page{}
		data = data[:0]
		for i := range some {
			row := &some[i]
			g.extend(summaryOf(row))
			if data = own.append(data, row); row.Shares != nil {
				data = shared.append(data, row.Shares)
			}
		}
		g.data = slices.Clone(data)
		pages = append(pages, g)
	}
	return pages
}

func unpack(pages ...*page) []metadata.RemoteSegment {
	count := 0
	for _, g := range pages {
		count += g.Count
	}
	rows := make([]metadata.RemoteSegment, count)
	rest := rows
	for _, g := range pages {
		var own, shared rowCoder
		data := g.data
		for i := range g.Count {
			if data = own.next(data, &rest[i]); rest[i].Shares != nil {
				data = shared.next(data, rest[i].Shares)
			}
		}
		rest = rest[g.Count:]
	}
	return rows
}

// PackRows packs the live segments of a partition, which are in the order of their offsets.
func PackRows(rows []metadata.RemoteSegment) *PackedRows { return joinPages(packPages(rows)) }

func joinPages(pages []*page) *PackedRows {
	p := &PackedRows{pages: pages}
	for _, g := range pages {
		p.extend(g.summary)
	}
	return p
}

// edit returns p without the rows old, and with add unless that is nil. None of old may lie before add. p may have the
// change already.
func (p *PackedRows) edit(old []uuid.UUID, add *metadata.RemoteSegment) *PackedRows {
	gone := SetOf(old)
	first, last := 0, 0
	if add != nil {
		last = p.pageOf(add.BaseOffset)
		first = max(last-1, 0) // so that pages fill up, also after merges
	}

	var rows []metadata.RemoteSegment
	end := first
	for ; end < len(p.pages) && (end <= last || len(gone) > 0); end++ {
		for _, row := range unpack(p.pages[end]) {
			if !gone[row.ID] && (add == nil || row.ID != add.ID) {
				rows = append(rows, row)
			}
			delete(gone, row.ID)
		}
	}
	if add != nil {
		rows = slices.Insert(rows, SegmentOf(rows, add.BaseOffset), *add)
	}
	return joinPages(slices.Concat(p.pages[:first], packPages(rows), p.pages[end:]))
}

// pageOf is SegmentOf for pages.
func (p *PackedRows) pageOf(offset int64) int {
	return sort.Search(len(p.pages), func(i int) bool { return p.pages[i].To > offset })
}

// Rows unpacks all rows. It is for rare work: ten years of a partition may take 20 MB.
func (p *PackedRows) Rows() []metadata.RemoteSegment { return unpack(p.pages...) }

// Recent unpacks the rows that end behind offset, and the page before them.
func (p *PackedRows) Recent(offset int64) []metadata.RemoteSegment {
	return unpack(p.pages[max(p.pageOf(offset)-1, 0):]...)
}

// Next unpacks the first row that ends behind offset, and the rest of its page. It returns nil if there is none.
func (p *PackedRows) Next(offset int64) []metadata.RemoteSegment {
	i := p.pageOf(offset)
	if i == len(p.pages) {
		return nil
	}
	rows := unpack(p.pages[i])
	return rows[SegmentOf(rows, offset):]
}

// Oldest returns the first row. found is false if there is none.
func (p *PackedRows) Oldest() (row metadata.RemoteSegment, found bool) {
	if p.Count == 0 {
		return row, false
	}
	return unpack(p.pages[0])[0], true
}

// Since yields the rows that end behind offset from, and have a timestamp of at least ts.
func (p *PackedRows) Since(from, ts int64) iter.Seq[metadata.RemoteSegment] {
	return func(yield func(metadata.RemoteSegment) bool) {
		for _, g := range p.pages[p.pageOf(from):] {
			if g.maxTimestamp < ts {
				continue
			}
			for _, row := range unpack(g) {
				if row.EndOffset > from && row.MaxTimestamp >= ts && !yield(row) {
					return
				}
			}
		}
	}
}

// MaxTimestamp returns the greatest timestamp of the rows that end behind from and begin below upTo, and at least -1.
func (p *PackedRows) MaxTimestamp(from, upTo int64) int64 {
	newest := int64(-1)
	for _, g := range p.pages[p.pageOf(from):] {
		switch {
		case g.From >= upTo:
			return newest
		case from <= g.From && g.To <= upTo:
			newest = max(newest, g.maxTimestamp)
		default:
			for _, row := range unpack(g) {
				if row.EndOffset > from && row.BaseOffset < upTo {
					newest = max(newest, row.MaxTimestamp)
				}
			}
		}
	}
	return newest
}

// MayAbort yields the rows that end behind offset from, and have a transaction index or a gap after them. The second
// value is true for a gap.
func (p *PackedRows) MayAbort(from int64) iter.Seq2[*metadata.RemoteSegment, bool] {
	return func(yield func(*metadata.RemoteSegment, bool) bool) {
		for i := p.pageOf(from); i < len(p.pages); i++ {
			g := p.pages[i]
			gapFollows := i+1 < len(p.pages) && g.To < p.pages[i+1].From
			if !g.hasTxnIndex && g.gapless == g.From && !gapFollows {
				continue
			}
			rows := unpack(g)
			for j := SegmentOf(rows, from); j < len(rows); j++ {
				gap := gapFollows
				if j+1 < len(rows) {
					gap = rows[j].EndOffset < rows[j+1].BaseOffset
				}
				if (gap || rows[j].HasTxnIndex) && !yield(&rows[j], gap) {
					return
				}
			}
		}
	}
}
