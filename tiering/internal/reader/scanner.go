package reader

import (
	"context"
	"fmt"
	"math"

	"varve/commitlog"
	"varve/internal/table/source"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

const (
	scanPage     = 64 // rows; a caller may scan a thousand partitions side by side
	maxAbortFree = 1 << 14
)

type scanKey struct {
	tp    metadata.TopicPartition
	epoch int32
}

type offsetRange struct{ from, to int64 }

// Scan returns the live segments of tp, on any broker. It bypasses the caches of chunks, and the catalog, which
// is only current on its leader.
func (r *Reader) Scan(tp metadata.TopicPartition, leaderEpoch int32) source.Remote {
	var rows []metadata.RemoteSegment
	return func(ctx context.Context, offset int64) (_ source.Chunk, end int64, err error) {
		if rows = rows[manifest.SegmentOf(rows, offset):]; len(rows) == 0 {
			if rows, err = r.catalog.Lister().LiveSegments(ctx, tp, offset, scanPage); err != nil {
				return nil, offset, err
			}
		}
		if len(rows) == 0 {
			return nil, math.MaxInt64, source.ErrGap
		}
		c := scannedChunk{r: r, key: scanKey{tp, leaderEpoch}, row: &rows[0], last: math.MaxInt}
		if offset < c.row.BaseOffset {
			return nil, c.row.BaseOffset, source.ErrGap
		}

		// A small segment is read whole, so that its chunk table can be read ahead too.
		if end = c.row.EndOffset; c.row.LogBytes > segment.ChunkTarget {
			table, err := r.Table(ctx, c.row)
			if err != nil {
				return nil, end, c.classify(ctx, err)
			}
			c.first = segment.ChunkOf(table.Chunks, offset)
			if c.last = c.first; c.last+1 < len(table.Chunks) {
				end = table.Chunks[c.last+1].FirstOffset
			}
		}
		return c, end, nil
	}
}

// A scannedChunk implements source.Chunk.
type scannedChunk struct {
	r           *Reader
	key         scanKey
	row         *metadata.RemoteSegment
	first, last int // in the chunk table
}

func (c scannedChunk) classify(ctx context.Context, err error) error {
	if segment.Damaged(ctx, c.r.cfg.Bucket, c.row, err) {
		c.r.catalog.Suspects.Add(c.row.ID, err)
		return fmt.Errorf("%w: %w", source.ErrGap, err)
	}
	return err
}

func (c scannedChunk) Fetch(ctx context.Context) (data []byte, err error) {
	table, err := c.r.Table(ctx, c.row)
	for i := c.first; err == nil && i <= min(c.last, len(table.Chunks)-1); i++ {
		before := data
		if data, err = segment.FetchChunk(ctx, c.r.store, table, c.row, i); before != nil {
			data = append(before, data...)
		}
	}
	return data, c.classify(ctx, err)
}

// Aborted is Reader.Aborted by pages, each of which begins with the last row of the one before. Where aborts are rare,
// every chunk would list all later segments, so the range without any is remembered.
func (c scannedChunk) Aborted(ctx context.Context, from, upTo, local int64) (txns []commitlog.AbortedTxn, _ error) {
	r := c.r
	for at := from; ; {
		rows, err := r.catalog.Lister().LiveSegments(ctx, c.key.tp, at, scanPage)
		if err != nil {
			return nil, err
		}
		// Compaction may have removed aborted records that the caller has read, and their entries with them.
		if len(rows) == 0 || at == from && rows[0].ID != c.row.ID {
			return nil, source.ErrGap
		}
		var last bool
		found, err := await(ctx, func() (found []commitlog.AbortedTxn, wait <-chan struct{}, err error) {
			found, last, wait, err = r.abortedIn(manifest.IndexOf(rows), from, upTo)
			return found, wait, err
		})
		txns = append(txns, found...)
		page := offsetRange{rows[0].BaseOffset, manifest.TieredEnd(rows)}
		switch {
		case segment.SaysDamaged(err):
			return nil, fmt.Errorf("%w: %w", source.ErrGap, err)
		case err != nil || last:
			return txns, err
		case len(rows) < scanPage && page.to <= r.catalog.Lost.LastLeft(c.key.tp, local-1):
			return nil, source.ErrGap // a marker may be in a missing segment
		case len(rows) < scanPage:
			return txns, nil
		}

		if page.to <= local && isAbortFree(rows) {
			if known, _ := r.abortFree.Get(c.key); known.from <= page.to && page.from < known.to {
				page = offsetRange{min(page.from, known.from), max(page.to, known.to)}
			}
			r.abortFree.Put(c.key, page, 1)
		}
		at = page.to - 1
	}
}

// isAbortFree reports whether rows have neither an abort marker, nor a gap that might.
func isAbortFree(rows []metadata.RemoteSegment) bool {
	for i := range rows {
		if rows[i].HasTxnIndex || i > 0 && rows[i-1].EndOffset < rows[i].BaseOffset {
			return false
		}
	}
	return true
}
