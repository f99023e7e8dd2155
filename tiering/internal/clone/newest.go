package clone

import (
	"context"

	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/reader"
	"varve/tiering/internal/segment"
)

// NewestBelow returns the greatest timestamp of the batches of rows that begin below offset end, in ms; -1: none has
// one. The last batch counts even without records: compaction keeps it, with the time of those that it has removed.
func (f *Forker) NewestBelow(ctx context.Context, rows []metadata.RemoteSegment, end int64) (newest int64, err error) {
	newest = -1
	p := reader.Place{Rows: rows}
	for p.Segment < len(rows) && p.Row().EndOffset < end {
		newest = max(newest, p.Row().MaxTimestamp)
		p.Segment++
	}
	if p.Segment == len(rows) || p.Row().BaseOffset >= end {
		return newest, nil
	}

	if p.Table, err = f.reader.Table(ctx, p.Row()); err != nil || len(p.Table.Chunks) == 0 {
		return newest, err
	}
	p.Chunk = segment.ChunkOf(p.Table.Chunks, end-1)
	for _, chunk := range p.Table.Chunks[:p.Chunk] {
		newest = max(newest, chunk.MaxTimestamp)
	}

	data, err := f.reader.Chunk(ctx, p)
	if err != nil {
		return newest, err
	}
	for b, rest, err := record.Split(data); err == nil && b.BaseOffset() < end; b, rest, err = record.Split(rest) {
		newest = max(newest, b.MaxTimestamp())
	}
	return newest, nil
}
