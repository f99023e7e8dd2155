package manifest

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// ColdBytes sums the cold objects (metadata.RemoteSegment.IsCold) that have records of topics, removed
// ones included. An object that forks share counts once.
func (s *Store) ColdBytes(ctx context.Context, topics ...metadata.TopicID) (bytes int64, err error) {
	err = s.db.ViewLong(ctx, db.TieringOp("sum cold segments"), func(ctx context.Context, tx pgx.Tx) error {
		// Only for a fork are segments read: the totals do not say whose objects it shares.
		return tx.QueryRow(ctx, `SELECT (coalesce(sum(stored_bytes) FILTER (WHERE storage_class <> ALL ($2)), 0)
				+ CASE WHEN sum(segments) FILTER (WHERE shared) > 0 THEN (
					SELECT coalesce(sum(coalesce(stored_bytes, log_bytes)), 0) FROM remote_segment
					WHERE state IN (1, 2) AND storage_class <> ALL ($2) AND topic_id <> ALL ($1) AND segment_id IN (
						SELECT shares FROM remote_segment WHERE shares IS NOT NULL AND topic_id = ANY ($1)))
				ELSE 0 END)::bigint
			FROM segment_total WHERE topic_id = ANY ($1) AND partition >= 0`,
			topics, metadata.WarmClasses()).Scan(&bytes)
	})
	return bytes, err
}
