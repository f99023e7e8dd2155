package restore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// Held is what only a pending restore keeps in the bucket.
type Held struct {
	Segments, Bytes int64    // that retention, merges and deletions have removed from their topics
	DeletedTopics   []string // whose time is over
}

// HeldByRestore returns what brokers may delete after AcceptRestore.
func (s *Store) HeldByRestore(ctx context.Context) (held Held, err error) {
	err = s.db.ViewLong(ctx, db.AdminOp("find what a restore holds"), func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, `SELECT count(*), coalesce(sum(log_bytes), 0)::bigint,
				ARRAY(SELECT name FROM kept_topic WHERE partitions <> '[]' AND ends_at <= clock_timestamp()
					AND deleted_at <= (SELECT held_until FROM cluster) ORDER BY name)
			FROM remote_segment WHERE state = $1 AND created_at <= (SELECT held_until FROM cluster)`,
			metadata.SegmentDoomed).Scan(&held.Segments, &held.Bytes, &held.DeletedTopics)
	})
	return held, err
}
