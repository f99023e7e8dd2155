package restore

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// A restore sets the segments aside whose objects it has not found, because a later upload may have
// replaced them. Those that none has replaced become live again, as damaged ones: their objects may
// come back.

// setAside begins the reason of such a segment. The reason that it had follows.
const setAside = "not in the bucket when the metadata was restored: "

// Forget sets live segments aside whose objects are not in the bucket, until KeepMissing.
func (s *Store) Forget(ctx context.Context, ids []uuid.UUID) error {
	return s.db.Update(ctx, db.SegmentOp("forget segments"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(),
			reason = $2 || reason WHERE segment_id = ANY ($1) AND state = 1`, ids, setAside)
		return err
	})
}

// ForgetShared is for segments ids whose objects are not in the bucket. Those that share them share
// live ones with the same bytes instead. Live segments for which there are none are set aside, and
// returned.
func (s *Store) ForgetShared(ctx context.Context, ids []uuid.UUID) (forgotten []uuid.UUID, err error) {
	err = s.db.Update(ctx, db.SegmentOp("forget shared objects"), func(ctx context.Context, tx pgx.Tx) error {
		if err := manifest.ShareInstead(ctx, tx, ids); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(),
			reason = $2 || reason WHERE shares = ANY ($1) AND state = 1 RETURNING segment_id`, ids, setAside)
		if err != nil {
			return err
		}
		forgotten, err = pgx.CollectRows(rows, pgx.RowTo[uuid.UUID])
		return err
	})
	return forgotten, err
}

// KeepMissing makes the segments live again that were set aside, unless others have taken their place,
// and reports them as damaged. It returns how many these are. adopted are the segments that the
// restore has made live.
func (s *Store) KeepMissing(ctx context.Context, adopted []uuid.UUID) (kept int, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("keep the missing segments"), func(tx pgx.Tx) error {
		// A new copy of a compacted log replaces all of the old one, whose tombstones it may lack. Its
		// segments have other bounds than the old ones. Those of an erasure have the same.
		tag, err := tx.Exec(ctx, `WITH recopied AS MATERIALIZED (SELECT topic_id, partition
				FROM remote_segment AS n JOIN remote_segment AS o USING (topic_id, partition)
				WHERE n.segment_id = ANY ($2) AND n.reason = $3 AND o.state = 2 AND o.end_offset > n.base_offset
				GROUP BY topic_id, partition, n.segment_id
				HAVING NOT bool_or(o.base_offset = n.base_offset AND o.end_offset = n.end_offset)),
			kept AS (UPDATE remote_segment AS s
				SET state = 1, reason = substr(reason, length($1) + 1), claimed_until = NULL
				WHERE state = 2 AND starts_with(reason, $1) AND (topic_id, partition) NOT IN (SELECT * FROM recopied)
					AND end_offset > coalesce(`+manifest.LogStartOfSegment+`, 0)
					AND s.end_offset <= ALL (SELECT n.base_offset FROM remote_segment AS n WHERE n.topic_id = s.topic_id
						AND n.partition = s.partition AND n.state = 1 AND n.end_offset > s.base_offset
						ORDER BY n.end_offset LIMIT 1)
				RETURNING segment_id)
			INSERT INTO damaged_segment (segment_id, problem, at_restore)
			SELECT segment_id, rtrim($1, ': '), true FROM kept
			ON CONFLICT (segment_id) DO UPDATE SET refused = '', at_restore = true`,
			setAside, adopted, metadata.CopyOfCompacted)
		if err != nil {
			return err
		}
		kept = int(tag.RowsAffected())

		// The others are gone. But objects that a fork still needs go with the fork, should they return.
		_, err = tx.Exec(ctx, `UPDATE remote_segment AS o SET state = 3, reason = rtrim($1, ': '), claimed_until = NULL
			WHERE state = 2 AND starts_with(reason, $1)
				AND NOT EXISTS (SELECT FROM remote_segment AS f WHERE f.shares = o.segment_id AND f.state = 1)`,
			setAside)
		return err
	})
	return kept, err
}

// WithdrawIndex has the index of a live segment count as lost until healing has replaced it (see
// segment.IsWithdrawn). With mayAbort, consumers of committed records wait for it from earlier segments on.
func (s *Store) WithdrawIndex(ctx context.Context, id uuid.UUID, mayAbort bool) error {
	return s.db.Update(ctx, db.SegmentOp("withdraw an index"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `WITH withdrawn AS (UPDATE remote_segment SET idx_bytes = 0,
				changed_at = clock_timestamp(), has_txn_index = has_txn_index OR $2
				WHERE segment_id = $1 AND state = 1 RETURNING segment_id)
			INSERT INTO damaged_segment (segment_id, problem, at_restore) SELECT segment_id, rtrim($3, ': '), true
			FROM withdrawn ON CONFLICT (segment_id) DO UPDATE SET at_restore = true`, id, mayAbort, setAside)
		return err
	})
}

// IsMissingSinceRestore reports whether a restore has not found a segment, nor anybody since.
func (s *Store) IsMissingSinceRestore(ctx context.Context, id uuid.UUID) (missing bool, err error) {
	err = s.db.Query(ctx, db.SegmentOp("ask for a missing segment"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM damaged_segment WHERE segment_id = $1 AND at_restore)`, id).
			Scan(&missing)
	})
	return missing, err
}
