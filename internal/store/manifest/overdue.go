package manifest

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// An OverdueCompaction is a partition whose compaction in the bucket has to run, and cannot.
type OverdueCompaction struct {
	metadata.TopicPartition
	Since    time.Time
	WaitsFor string // for people
}

// OverdueCompactions lists those that have been so for at least the time of minAge, the oldest first. An entry stays
// when its topic is no longer compacted in the bucket.
func (s *Store) OverdueCompactions(ctx context.Context, minAge time.Duration) (all []OverdueCompaction, err error) {
	err = s.db.Query(ctx, db.TieringOp("list overdue compactions"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, partition, overdue_since, waits_for FROM compaction
			WHERE overdue_since <= clock_timestamp() - $1::interval
			ORDER BY overdue_since, topic_id, partition`, minAge)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[OverdueCompaction])
		return err
	})
	return all, err
}
