package losses

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// PlanRestoredLogs notes that all pending rebuilds are a restore's, and stores the gaps that it has found. mayLose is
// false for a clone, whose source still has the later records. The partitions of complete are known to have had none.
// No broker may use the database yet.
func (s *Store) PlanRestoredLogs(ctx context.Context, mayLose bool, gaps []Loss,
	complete ...metadata.TopicPartition) error {
	var topics []metadata.TopicID
	var indexes []int32
	for _, tp := range complete {
		topics = append(topics, tp.TopicID)
		indexes = append(indexes, tp.Partition)
	}

	return s.db.UpdateLong(ctx, db.AdminOp("note what the restore may lose"), func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO planned_rebuild (topic_id, partition, may_lose)
			SELECT topic_id, partition,
				$1 AND (topic_id, partition) NOT IN (SELECT * FROM unnest($3::uuid[], $4::int[]))
			FROM partition WHERE recovery = $2
			ON CONFLICT (topic_id, partition) DO UPDATE SET may_lose = excluded.may_lose`,
			mayLose, metadata.Recovering, topics, indexes)
		if err == nil {
			_, err = Record(ctx, tx, gaps...)
		}
		return err
	})
}

// AcceptRestore accepts the losses of cause Restore, also those of partitions that are not rebuilt yet.
func AcceptRestore(ctx context.Context, tx pgx.Tx) error {
	// A stale plan would hide the next loss.
	if err := Purge(ctx, tx); err != nil {
		return err
	}
	// The first statement waits for rebuilds that are ending, and so the second sees their losses.
	var b pgx.Batch
	b.Queue(`UPDATE planned_rebuild SET may_lose = false WHERE may_lose`)
	b.Queue(`UPDATE partition_loss SET accepted_at = clock_timestamp() WHERE cause = $1 AND accepted_at IS NULL`,
		string(Restore))
	return tx.SendBatch(ctx, &b).Close()
}
