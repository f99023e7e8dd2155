package tables

import (
	"context"
	"slices"
	"time"

	"varve/internal/store/db"
	"varve/internal/table"
)

// Abandon implements table.Store.
func (s *Store) Abandon(ctx context.Context, keys ...string) error {
	return s.exec(ctx, "abandon uploads for a table", `UPDATE iceberg_object
		SET state = 4, changed_at = clock_timestamp(), delete_at = least(delete_at, now())
		WHERE key = ANY ($1) AND state = 0`, keys)
}

// Adopt implements table.Store.
func (s *Store) Adopt(ctx context.Context, listed []table.File, grace time.Duration) error {
	for page := range slices.Chunk(listed, pageRows) {
		var keys []string
		var sizes []int64
		for _, f := range page {
			if _, _, ok := table.ParseKey(f.Key); ok {
				keys, sizes = append(keys, f.Key), append(sizes, f.Bytes)
			}
		}
		err := s.exec(ctx, "adopt objects of tables", `INSERT INTO iceberg_object
				(key, topic_id, table_id, state, bytes, delete_at)
			SELECT key, split_part(key, '/', 2)::uuid, split_part(key, '/', 3)::uuid, 4, bytes, now() + $3
			FROM unnest($1::text[], $2::bigint[]) AS listed (key, bytes) ON CONFLICT DO NOTHING`, keys, sizes, grace)
		if err != nil {
			return err
		}
	}
	return nil
}

// Due implements table.Store.
func (s *Store) Due(ctx context.Context, standbyLag time.Duration, limit int) (keys []string, err error) {
	var lapsed []string
	find := func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT array_agg(key) FILTER (WHERE state > 0), array_agg(key) FILTER (WHERE state = 0)
			FROM (SELECT key, state FROM iceberg_object
				WHERE delete_at <= now() AND (state = 0 OR changed_at <= now() - $1::interval)
					AND coalesce(created_at, 'epoch') > coalesce((SELECT held_until FROM cluster), '-infinity')
					AND NOT (state = 5 AND retired IS NOT NULL AND partitions <> '{}'
						AND table_id IN (SELECT table_id FROM iceberg_table WHERE latest AND building))
				ORDER BY delete_at LIMIT $2) AS due
			HAVING count(*) = 0 OR settled_history()`, standbyLag, limit).Scan(&keys, &lapsed)
	}
	if err = s.conn().Query(ctx, readOp, find); err != nil || len(lapsed) == 0 {
		return keys, err
	}

	// A transaction that stages one of them may be about to commit: only a doomed row is final.
	if err = s.Abandon(ctx, lapsed...); err == nil {
		err = s.conn().Query(ctx, readOp, find)
	}
	return keys, err
}

// Forget implements table.Store.
func (s *Store) Forget(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return s.exec(ctx, "forget deleted objects of tables",
		`DELETE FROM iceberg_object WHERE key = ANY ($1) AND state >= 4`, keys)
}

// AuditCursor implements table.Store.
func (s *Store) AuditCursor(ctx context.Context, job string) (key string, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(max(last_key), '') FROM iceberg_audit WHERE job = $1`, job).Scan(&key)
	})
	return key, err
}

// SaveAuditCursor implements table.Store.
func (s *Store) SaveAuditCursor(ctx context.Context, job, key string) error {
	return s.exec(ctx, "save the progress of an audit of tables",
		`INSERT INTO iceberg_audit VALUES ($1, $2) ON CONFLICT (job) DO UPDATE SET last_key = $2`, job, key)
}
