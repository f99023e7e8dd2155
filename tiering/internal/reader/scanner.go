package reader

import (
	"context"
	"errors"
	"fmt"
	"math"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// scannerPage is small, since a caller may have a Scanner for each of a thousand partitions.
const scannerPage = 32

// ErrUnreadable says that the bucket lacks some offsets, or that their objects are damaged.
var ErrUnreadable = errors.New("records are missing or damaged")

// A Scanner reads a partition's live segments on any broker, by ascending offsets. It waits for the bucket, and
// bypasses the caches of chunks. It is not safe for concurrent use.
type Scanner struct {
	r       *Reader
	tp      metadata.TopicPartition
	rows    []metadata.RemoteSegment
	current bool // the catalog has all segments that were live when the scan began
}

// Scanner returns a Scanner of tp. leads says whether this broker is its leader.
func (r *Reader) Scanner(tp metadata.TopicPartition, leads bool) *Scanner {
	return &Scanner{r: r, tp: tp, current: leads}
}

// Read returns the checked batches of the chunk that has offset, and the offset after it. With ErrUnreadable, end is
// where to go on.
func (s *Scanner) Read(ctx context.Context, offset int64) (data []byte, end int64, err error) {
	// Not the catalog's rows: on a broker that does not lead, they may be from before an erasure.
	if s.rows = s.rows[manifest.SegmentOf(s.rows, offset):]; len(s.rows) == 0 {
		if s.rows, err = s.r.catalog.Lister().LiveSegments(ctx, s.tp, offset, scannerPage); err != nil {
			return nil, 0, err
		}
	}
	if len(s.rows) == 0 {
		return nil, math.MaxInt64, ErrUnreadable
	}
	row := &s.rows[0]
	if offset < row.BaseOffset {
		return nil, row.BaseOffset, ErrUnreadable
	}

	end = row.EndOffset
	table, err := await(ctx, func() (*segment.Bundle, <-chan struct{}, error) { return s.r.table(row) })
	if err == nil && len(table.Chunks) > 0 {
		i := segment.ChunkOf(table.Chunks, offset)
		if i+1 < len(table.Chunks) {
			end = table.Chunks[i+1].FirstOffset
		}
		data, err = segment.FetchChunk(ctx, s.r.store, table, row, i)
	}
	if segment.Damaged(ctx, s.r.cfg.Bucket, row, err) {
		s.r.catalog.Suspects.Add(row.ID, err)
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return data, end, err
}

// Aborted is Reader.Aborted, but waits. ErrUnreadable: an index that may list an abort is missing or damaged.
func (s *Scanner) Aborted(ctx context.Context, from, upTo, local int64) ([]commitlog.AbortedTxn, error) {
	if !s.current {
		if _, err := s.r.catalog.Load(ctx, s.tp); err != nil {
			return nil, err
		}
		s.current = true
	}
	txns, err := await(ctx, func() ([]commitlog.AbortedTxn, <-chan struct{}, error) {
		return s.r.Aborted(s.tp, from, upTo, local)
	})
	if segment.SaysDamaged(err) {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return txns, err
}
