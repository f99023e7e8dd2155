package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// SetIndexed notes with an intent a lower bound of the segment's timestamps, in ms, and whether a key filter was built.
func (s *Store) SetIndexed(ctx context.Context, id uuid.UUID, minTimestamp int64, keyFilter bool) error {
	return s.db.Update(ctx, db.TieringOp("store a minimum timestamp"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE remote_segment SET min_timestamp = $2, key_filter = $3
			WHERE segment_id = $1 AND state = 0`, id, minTimestamp, keyFilter)
		return err
	})
}

// minTimestamp is that of the objects of the row s.
const minTimestamp = `CASE WHEN shares IS NULL THEN min_timestamp
	ELSE (SELECT o.min_timestamp FROM remote_segment AS o WHERE o.segment_id = s.shares) END`

// An IndexedSegment is a segment with what SetIndexed has noted of its objects.
type IndexedSegment struct {
	metadata.RemoteSegment
	MinTimestamp *int64 // nil: nothing was noted
	KeyFilter    bool
}

// IndexedSegments is LiveSegments for searches.
func (s *Store) IndexedSegments(ctx context.Context, tp metadata.TopicPartition, from int64,
	limit int) (segments []IndexedSegment, err error) {
	err = s.db.Query(ctx, db.TieringOp("list segments to search"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT `+SegmentColumns+`, `+minTimestamp+`,
				CASE WHEN shares IS NULL THEN key_filter
					ELSE (SELECT o.key_filter FROM remote_segment AS o WHERE o.segment_id = s.shares) END IS TRUE
			FROM remote_segment AS s
			WHERE topic_id = $1 AND partition = $2 AND end_offset > $3 AND state = 1 ORDER BY end_offset LIMIT $4`,
			tp.TopicID, tp.Partition, from, limit)
		if err != nil {
			return err
		}
		segments, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (g IndexedSegment, err error) {
			g.RemoteSegment, err = ScanSegment(extendedRow{row, []any{&g.MinTimestamp, &g.KeyFilter}})
			return g, err
		})
		return err
	})
	return segments, err
}

// An extendedRow scans its last columns into rest.
type extendedRow struct {
	pgx.CollectableRow
	rest []any
}

func (r extendedRow) Scan(to ...any) error { return r.CollectableRow.Scan(append(to, r.rest...)...) }

// Unindexed reads a page of the live segments that end behind offset from. It returns those that lack a minimum
// timestamp or, if keyFilter is true, a key filter. next is where the page ends: from, if it is empty.
func (s *Store) Unindexed(ctx context.Context, tp metadata.TopicPartition, from int64,
	keyFilter bool) (rows []metadata.RemoteSegment, next int64, err error) {
	page, err := s.IndexedSegments(ctx, tp, from, 1000)
	next = from
	for i := range page {
		g := &page[i]
		if next = g.EndOffset; g.MinTimestamp == nil || keyFilter && !g.KeyFilter {
			rows = append(rows, g.RemoteSegment)
		}
	}
	return rows, next, err
}
