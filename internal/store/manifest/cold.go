package manifest

import (
	"context"

	"varve/internal/store/db"
	"varve/metadata"
)

// ColdBytes sums the cold objects (metadata.RemoteSegment.IsCold) that have records of topics, removed
// ones included. An object that forks share counts once.
func (s *Store) ColdBytes(ctx context.Context, topics ...metadata.TopicID) (bytes int64, err error) {
	err = s.db.Query(ctx, db.TieringOp("sum cold segments"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(sum(coalesce(stored_bytes, log_bytes)), 0)::bigint
			FROM remote_segment AS o WHERE state IN (1, 2) AND storage_class <> ALL ($2) AND (topic_id = ANY ($1)
				OR EXISTS (SELECT FROM remote_segment AS f WHERE f.shares = o.segment_id AND f.topic_id = ANY ($1)))`,
			topics, metadata.WarmClasses()).Scan(&bytes)
	})
	return bytes, err
}
