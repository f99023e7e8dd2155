package manifest

import (
	"iter"
	"slices"
	"sort"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
)

// blockRows is the most rows of a block. Every read unpacks one, which takes microseconds, so none stay unpacked.
const blockRows = 64

// PackedRows are consecutive live segments of a partition, in blocks that take a quarter of the rows' memory. They
// never change: an edit makes new PackedRows, which share the other blocks. They are safe for concurrent use.
type PackedRows struct {
	segmentpage.Summary
	blocks []*block // by offset; none is empty
}

type block struct {
	data []byte
	segmentpage.Summary
}

func packBlocks(rows []metadata.RemoteSegment) (blocks []*block) {
	var data []byte
	for some := range slices.Chunk(rows, blockRows) {
		// A row differs little from the one before it, and so does what they share.
		var own, shared rowCoder
		b := &block{}
		data = data[:0]
		for i := range some {
			row := &some[i]
			b.Extend(segmentpage.Of(row))
			if data = own.append(data, row); row.Shares != nil {
				data = shared.append(data, row.Shares)
			}
		}
		b.data = slices.Clone(data)
		blocks = append(blocks, b)
	}
	return blocks
}

func unpack(blocks ...*block) []metadata.RemoteSegment {
	count := 0
	for _, b := range blocks {
		count += b.Count
	}
	rows := make([]metadata.RemoteSegment, count)
	rest := rows
	for _, b := range blocks {
		var own, shared rowCoder
		data := b.data
		for i := range b.Count {
			if data = own.next(data, &rest[i]); rest[i].Shares != nil {
				data = shared.next(data, rest[i].Shares)
			}
		}
		rest = rest[b.Count:]
	}
	return rows
}

// PackRows packs the live segments of a partition, which are in the order of their offsets.
func PackRows(rows []metadata.RemoteSegment) *PackedRows { return joinBlocks(packBlocks(rows)) }

func joinBlocks(blocks []*block) *PackedRows {
	p := &PackedRows{blocks: blocks}
	for _, b := range blocks {
		p.Extend(b.Summary)
	}
	return p
}

// edit returns p without the rows old, and with add unless that is nil. None of old may lie before add. p may have the
// change already.
func (p *PackedRows) edit(old []uuid.UUID, add *metadata.RemoteSegment) *PackedRows {
	gone := SetOf(old)
	first, last := 0, 0
	if add != nil {
		last = p.blockOf(add.BaseOffset)
		first = max(last-1, 0) // so that blocks fill up, also after merges
	}

	var rows []metadata.RemoteSegment
	end := first
	for ; end < len(p.blocks) && (end <= last || len(gone) > 0); end++ {
		for _, row := range unpack(p.blocks[end]) {
			if !gone[row.ID] && (add == nil || row.ID != add.ID) {
				rows = append(rows, row)
			}
			delete(gone, row.ID)
		}
	}
	if add != nil {
		rows = slices.Insert(rows, SegmentOf(rows, add.BaseOffset), *add)
	}
	return joinBlocks(slices.Concat(p.blocks[:first], packBlocks(rows), p.blocks[end:]))
}

// blockOf is SegmentOf for blocks.
func (p *PackedRows) blockOf(offset int64) int {
	return sort.Search(len(p.blocks), func(i int) bool { return p.blocks[i].To > offset })
}

// bytes returns the memory of p, with that of its entry in a cache.
func (p *PackedRows) bytes() int64 {
	n := 256
	for _, b := range p.blocks {
		n += 128 + cap(b.data)
	}
	return int64(n)
}

// Rows unpacks all rows.
func (p *PackedRows) Rows() []metadata.RemoteSegment { return unpack(p.blocks...) }

// Recent unpacks the rows that end behind offset, and the block before them.
func (p *PackedRows) Recent(offset int64) []metadata.RemoteSegment {
	return unpack(p.blocks[max(p.blockOf(offset)-1, 0):]...)
}

// Next unpacks the first row that ends behind offset, and the rest of its block. It returns nil if there is none.
func (p *PackedRows) Next(offset int64) []metadata.RemoteSegment {
	i := p.blockOf(offset)
	if i == len(p.blocks) {
		return nil
	}
	rows := unpack(p.blocks[i])
	return rows[SegmentOf(rows, offset):]
}

// Oldest returns the first row. found is false if there is none.
func (p *PackedRows) Oldest() (row metadata.RemoteSegment, found bool) {
	if p.Count == 0 {
		return row, false
	}
	return unpack(p.blocks[0])[0], true
}

// Since yields the rows that end behind offset from, and have a timestamp of at least ts.
func (p *PackedRows) Since(from, ts int64) iter.Seq[metadata.RemoteSegment] {
	return func(yield func(metadata.RemoteSegment) bool) {
		for _, b := range p.blocks[p.blockOf(from):] {
			if b.Newest < ts {
				continue
			}
			for _, row := range unpack(b) {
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
	for _, b := range p.blocks[p.blockOf(from):] {
		switch {
		case b.From >= upTo:
			return newest
		case from <= b.From && b.To <= upTo:
			newest = max(newest, b.Newest)
		default:
			for _, row := range unpack(b) {
				if row.EndOffset > from && row.BaseOffset < upTo {
					newest = max(newest, row.MaxTimestamp)
				}
			}
		}
	}
	return newest
}

// mayAbort yields the rows that end behind offset from, and have a transaction index or a gap after them. The second
// value is true for a gap. gapAtEnd says whether one follows the last row.
func (p *PackedRows) mayAbort(from int64, gapAtEnd bool) iter.Seq2[*metadata.RemoteSegment, bool] {
	return func(yield func(*metadata.RemoteSegment, bool) bool) {
		for i := p.blockOf(from); i < len(p.blocks); i++ {
			b := p.blocks[i]
			gapFollows := gapAtEnd
			if i+1 < len(p.blocks) {
				gapFollows = b.To < p.blocks[i+1].From
			}
			if !b.HasTxnIndex && b.Gapless == b.From && !gapFollows {
				continue
			}
			rows := unpack(b)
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
