package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/metadata"
)

// mayReturn holds for the segments of partition $1, $2 that compaction or a merge has replaced, and that no sweeper has
// begun to delete. Those from before the horizon stay only for forks, and may have values without tombstones.
const mayReturn = `topic_id = $1 AND partition = $2 AND state = 2 AND shares IS NULL AND ` + Claim + ` IS NULL
	AND reason IN ('` + metadata.ReasonCompacted + `', '` + metadata.ReasonMerged + `')
	AND changed_at > coalesce((SELECT horizon_at FROM compaction WHERE topic_id = $1 AND partition = $2), '-infinity')`

// HeldInputs returns the replaced segments within the offsets [from, to) that ReviveInputs would take, the latest
// first. The caller has to leave out those that have a tombstone in the bucket.
func (s *Store) HeldInputs(ctx context.Context, tp metadata.TopicPartition, from,
	to int64) (inputs []metadata.RemoteSegment, err error) {
	err = s.db.Query(ctx, db.TieringOp("list replaced segments"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT `+SegmentColumns+` FROM remote_segment WHERE `+mayReturn+`
			AND base_offset >= $3 AND end_offset <= $4 ORDER BY changed_at DESC`, tp.TopicID, tp.Partition, from, to)
		if err != nil {
			return err
		}
		inputs, err = pgx.CollectRows(rows, ScanSegment)
		return err
	})
	return inputs, err
}

// ReviveInputs applies an edit that adds segments of HeldInputs, and has the partition compacted anew. It fails as
// ApplyEdits does, and with KAFKA_STORAGE_ERROR if one of them is being deleted by now. Then nothing changes.
func (s *Store) ReviveInputs(ctx context.Context, e metadata.SegmentEdit) error {
	tp := e.Partition
	ids := make([]uuid.UUID, len(e.Add))
	for i := range e.Add {
		ids[i] = e.Add[i].ID
	}

	return s.db.Update(ctx, db.TieringOp("bring replaced segments back"), func(ctx context.Context, tx pgx.Tx) error {
		// The order of locks is topic, partition, segments.
		if _, err := tx.Exec(ctx, `SELECT FROM topic WHERE topic_id = $1 FOR KEY SHARE`, tp.TopicID); err != nil {
			return err
		}
		if e.Fence != metadata.Unfenced() {
			if err := cluster.LockLed(ctx, tx, tp, e.Fence.Leader, e.Fence.Epoch, `FOR NO KEY UPDATE`); err != nil {
				return err
			}
		}

		// An edit adds only intents. No other transaction sees them as such.
		tag, err := tx.Exec(ctx, `UPDATE remote_segment
			SET state = 0, reason = '', claimed_until = NULL, doomed_by = NULL
			WHERE `+mayReturn+` AND segment_id = ANY ($3)`, tp.TopicID, tp.Partition, ids)
		if err != nil {
			return err
		}
		if gone := len(ids) - int(tag.RowsAffected()); gone > 0 {
			return kafkaerr.New(kerr.KafkaStorageError, "%d of the %d segments of %s to bring back are given up", gone,
				len(ids), tp)
		}

		if _, err := ApplyEdits(ctx, s.db, tx, e); err != nil {
			return err
		}
		return ResetCompaction(ctx, tx, tp)
	})
}

// ResetAllCompaction is ResetCompaction for every partition.
func ResetAllCompaction(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `UPDATE compaction SET generation = generation + 1, clean_offset = 0, pending_offset = 0,
		pending_at = NULL, horizon_offset = 0, horizon_at = NULL`)
	return err
}
