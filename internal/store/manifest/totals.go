package manifest

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"varve/internal/store/db"
	"varve/metadata"
)

// Parts of statements on segment_total, which its migration explains.
const (
	totalKind = `topic_id, partition, state, held, shared, copied, compressed, storage_class`
	totalSums = `sum(segments), sum(offsets), sum(log_bytes), sum(stored_bytes), sum(idx_bytes), sum(upload_times),
		sum(record_times), sum(record_squares)`
	selectMinute = `SELECT (date_part('epoch', now()) / 60)::int`
)

// rollupBatch is how many rows one transaction rolls up.
const rollupBatch = 5000

// rollUpDeltas moves up to $2 deltas into the rows of their bins at minute $1. It returns how many, and the rows
// that have become zero.
const rollUpDeltas = `WITH delta AS (DELETE FROM segment_total
		WHERE ctid = ANY (ARRAY(SELECT ctid FROM segment_total WHERE rollup_at IS NULL LIMIT $2)) RETURNING *),
	total AS (INSERT INTO segment_total AS t
		SELECT ` + totalKind + `, record_bin(record_bin, $1), upload_bin(upload_bin, $1), ` + totalSums + `,
			CASE partition WHEN -1 THEN $1 + greatest(256, ($1 - max(greatest(record_bin, upload_bin))) / 4)
				ELSE 2147483647 END
		FROM delta GROUP BY ` + totalKind + `, 9, 10
		ON CONFLICT (` + totalKind + `, record_bin, upload_bin) WHERE rollup_at IS NOT NULL DO UPDATE SET
			segments = t.segments + excluded.segments, offsets = t.offsets + excluded.offsets,
			log_bytes = t.log_bytes + excluded.log_bytes, stored_bytes = t.stored_bytes + excluded.stored_bytes,
			idx_bytes = t.idx_bytes + excluded.idx_bytes, upload_times = t.upload_times + excluded.upload_times,
			record_times = t.record_times + excluded.record_times,
			record_squares = t.record_squares + excluded.record_squares
		RETURNING ctid AS id, 0 = ALL (ARRAY[segments, offsets, log_bytes, stored_bytes, idx_bytes, upload_times,
			record_times, record_squares]) AS zero)
	SELECT (SELECT count(*) FROM delta), ARRAY(SELECT id FROM total WHERE zero)`

// RollUpTotals folds the deltas of segment_total into its sums, and merges bins that have aged. That changes no total,
// and blocks no writer of segments. It does nothing while another rollup or a recount runs.
func (s *Store) RollUpTotals(ctx context.Context) (err error) {
	for more := true; more && err == nil; {
		err = s.db.Update(ctx, db.TieringOp("roll up segment totals"), func(ctx context.Context, tx pgx.Tx) error {
			var now int32
			// Statistics say little about a queue, so the planner has to use the indexes.
			err := tx.QueryRow(ctx, selectMinute+`, set_config('enable_seqscan', 'off', true),
				pg_try_advisory_xact_lock(x'76617276'::int, 'segment_total'::regclass::oid::int)`).
				Scan(&now, nil, &more)
			if err == nil && more {
				more, err = rollUp(ctx, tx, now)
			}
			return err
		})
	}
	return err
}

// rollUp does one batch of RollUpTotals at minute now.
func rollUp(ctx context.Context, tx pgx.Tx, now int32) (more bool, err error) {
	_, err = tx.Exec(ctx, `UPDATE segment_total SET rollup_at = NULL
		WHERE ctid = ANY (ARRAY(SELECT ctid FROM segment_total WHERE rollup_at <= $1 LIMIT $2))`, now, rollupBatch)
	if err != nil {
		return false, err
	}
	var deltas int
	var zero []pgtype.TID
	err = tx.QueryRow(ctx, rollUpDeltas, now, rollupBatch).Scan(&deltas, &zero)
	if err == nil && len(zero) > 0 {
		_, err = tx.Exec(ctx, `DELETE FROM segment_total WHERE ctid = ANY ($1)`, zero)
	}
	return deltas == rollupBatch, err
}

// liveEnd selects where the live segments of the partition of a row t end.
const liveEnd = `(SELECT end_offset FROM remote_segment
	WHERE topic_id = t.topic_id AND partition = t.partition AND state = 1 ORDER BY end_offset DESC LIMIT 1)`

// SegmentTotals sums the live segments of every partition that has any.
func (s *Store) SegmentTotals(ctx context.Context) (out []metadata.SegmentTotal, err error) {
	err = s.db.ViewLong(ctx, db.TieringOp("sum segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT topic_id, partition, sum(segments)::bigint,
				sum(stored_bytes + idx_bytes)::bigint, `+liveEnd+`
			FROM segment_total AS t WHERE state = 1 AND partition >= 0
			GROUP BY topic_id, partition HAVING sum(segments) > 0 ORDER BY topic_id, partition`)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (t metadata.SegmentTotal, err error) {
			err = row.Scan(&t.TopicID, &t.Partition, &t.Segments, &t.Bytes, &t.EndOffset)
			return t, err
		})
		return err
	})
	return out, err
}
