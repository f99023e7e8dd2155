package erase

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/table"
)

// These statements name the states of objects by the numbers of table.State.
const (
	// ofTopic is true if object o belongs to the topic of erasure e. It goes by the key, which has an index.
	ofTopic = `o.key > 'tables/' || e.topic_id || '/' AND o.key < 'tables/' || e.topic_id || '0'`
	// tablesDue is true if the round of erasure e waits for a report on tables. EXISTS would invite a sequential scan.
	tablesDue = `(table_round < round
		AND (SELECT min(key) FROM iceberg_object AS o WHERE ` + ofTopic + `) IS NOT NULL)`
	// tableAwaited selects the objects for which erasure $1 waits. An intent that is committed drops out.
	tableAwaited = `state IN (0, 4) AND key IN (SELECT unnest(table_objects) FROM erasure WHERE erasure_id = $1)`

	// nextRound also fences the table, so that no work of earlier rounds begins an upload, even on a broker that was
	// paused or unregistered.
	nextRound = `WITH next AS (UPDATE erasure SET round = round + 1 WHERE erasure_id = $1 RETURNING topic_id)
		UPDATE iceberg_table SET fence = gen_random_uuid(), revision = gen_random_uuid() WHERE topic_id = (TABLE next)`
)

var tablesOp = db.TieringOp("erase in a table")

func awaitsTables(ctx context.Context, tx pgx.Tx, id uuid.UUID) (awaits bool, err error) {
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM iceberg_object WHERE `+tableAwaited+`)`, id).Scan(&awaits)
	return awaits, err
}

// TableErasures returns the progress of erasures in tables.
func (s *Store) TableErasures() table.ErasureStore { return tableStore{s.db} }

// tableStore implements table.ErasureStore, which documents the methods.
type tableStore struct{ db *db.DB }

func (s tableStore) Round(ctx context.Context, id uuid.UUID) (r table.ErasureRound, err error) {
	err = s.db.Query(ctx, tablesOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT round, done_at IS NULL AND `+tablesDue+`, `+logsDone+`, table_objects <> '{}',
				NOT `+anotherRound+`
			FROM erasure AS e WHERE erasure_id = $1`, id).Scan(&r.Round, &r.Due, &r.Last, &r.Deleting, &r.Final)
	})
	r.Final = r.Final && r.Last
	return r, err
}

// Offsets goes beyond the end if the table may be ahead of the log: until a new leader has compared them, all rows are
// those of an earlier one, whose log may have been longer.
func (s tableStore) Offsets(ctx context.Context, id uuid.UUID) (below []table.Range, all bool, err error) {
	err = s.db.Query(ctx, tablesOp, func(ctx context.Context, q db.Querier) error {
		below, err = db.CollectByPos[table.Range](ctx, q, `SELECT partition, 0::bigint,
				CASE sign((position ->> 'leader_epoch')::int - end_epoch)
					WHEN -1 THEN $2 WHEN 0 THEN greatest(end_offset, max_end_offset) ELSE end_offset END
			FROM erasure JOIN erasure_partition USING (erasure_id) LEFT JOIN iceberg_table USING (topic_id)
				LEFT JOIN iceberg_partition USING (table_id, partition)
			WHERE erasure_id = $1`, id, int64(math.MaxInt64))
		return err
	})
	return table.Normalize(below), !slices.ContainsFunc(below, func(r table.Range) bool { return r.End < 0 }), err
}

func (s tableStore) Checkpoint(ctx context.Context, id uuid.UUID) (c table.ErasureCheckpoint, err error) {
	err = s.db.Query(ctx, tablesOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce((SELECT table_checkpoint FROM erasure
				WHERE erasure_id = $1 AND table_checkpoint ->> 'history' = h.history_id::text),
			jsonb_build_object('history', history_id)) FROM history AS h`, id).Scan(&c)
	})
	return c, err
}

func (s tableStore) SaveCheckpoint(ctx context.Context, id uuid.UUID, c table.ErasureCheckpoint) error {
	return s.db.Update(ctx, tablesOp, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE erasure SET table_checkpoint = $2
			WHERE erasure_id = $1 AND done_at IS NULL AND settled_history()`, id, c)
		return err
	})
}

func (s tableStore) ReplaceSetAside(ctx context.Context, key string, next table.File) error {
	return s.db.Update(ctx, tablesOp, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `WITH was AS (UPDATE iceberg_object SET state = 4, changed_at = clock_timestamp()
				WHERE key = $1 AND state = 5 AND settled_history() RETURNING *)
			UPDATE iceberg_object AS o SET state = 5, bytes = $3, row_count = $4, bad_rows = $5, min_time = $6,
				max_time = $7, partitions = was.partitions, starts = was.starts, ends = was.ends,
				delete_at = was.delete_at, retired = was.retired
			FROM was WHERE o.key = $2 AND o.state = 0`,
			key, next.Key, next.Bytes, next.Rows, next.BadRows, next.MinTime.UnixMilli(), next.MaxTime.UnixMilli())
		return err
	})
}

func (s tableStore) Report(ctx context.Context, id uuid.UUID, r table.ErasureRound) error {
	return s.db.Update(ctx, tablesOp, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE erasure AS e SET table_round = CASE WHEN $3 THEN round ELSE table_round END,
				table_objects = ARRAY(SELECT key FROM iceberg_object AS o
					WHERE NOT dry_run AND state IN (0, 4) AND `+ofTopic+`)
			WHERE erasure_id = $1 AND round = $2 AND table_round < round AND done_at IS NULL AND settled_history()`,
			id, r.Round, r.Last)
		return err
	})
}

func (s tableStore) Due(ctx context.Context, id uuid.UUID, standbyLag time.Duration, limit int) (keys []string,
	err error) {
	err = s.db.Update(ctx, tablesOp, func(ctx context.Context, tx pgx.Tx) error {
		// The catalog serves doomed files until their grace ends.
		return tx.QueryRow(ctx, `WITH lapsed AS (UPDATE iceberg_object SET state = 4, changed_at = clock_timestamp()
				WHERE state = 0 AND delete_at <= now() AND `+tableAwaited+`),
			expedited AS (UPDATE iceberg_object SET delete_at = now() WHERE key = ANY (ARRAY(SELECT key
				FROM iceberg_object WHERE state = 4 AND delete_at > now() AND `+tableAwaited+` LIMIT $3)))
			SELECT ARRAY(SELECT key FROM iceberg_object
				WHERE state = 4 AND changed_at <= now() - $2::interval AND `+tableAwaited+` LIMIT $3)
			WHERE settled_history()`, id, standbyLag, limit).Scan(&keys)
	})
	return keys, err
}
