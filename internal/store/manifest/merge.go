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

// Unmergeable returns which of the segments ids must not become part of a larger one: those that
// are not live any more, those whose objects somebody has reported as damaged, and those whose
// objects a fork shares: they would stay beside the larger one.
func (s *Store) Unmergeable(ctx context.Context, ids []uuid.UUID) (unfit []uuid.UUID, err error) {
	err = s.db.Query(ctx, db.TieringOp("find segments to merge"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT id FROM unnest($1::uuid[]) AS c (id)
			WHERE NOT EXISTS (SELECT FROM remote_segment WHERE segment_id = id AND state = 1)
				OR EXISTS (SELECT FROM damaged_segment WHERE segment_id = id)
				OR EXISTS (SELECT FROM remote_segment AS f WHERE f.shares = c.id)`, ids)
		if err != nil {
			return err
		}
		unfit, err = pgx.CollectRows(rows, pgx.RowTo[uuid.UUID])
		return err
	})
	return unfit, err
}

// checkMerge refuses a merged segment that begins below the log start: it would keep records that
// were deleted for as long as the newest of its others.
func checkMerge(merged metadata.RemoteSegment, logStart int64) error {
	if merged.BaseOffset >= logStart {
		return nil
	}
	return kafkaerr.New(kerr.KafkaStorageError, "the log of %s begins at offset %d, and the merged segment at %d",
		merged.TopicPartition, logStart, merged.BaseOffset)
}

// MergeCursor returns what SaveMergeCursor has stored last, or nil.
func (s *Store) MergeCursor(ctx context.Context, tp metadata.TopicPartition) (cursor []byte, err error) {
	err = s.db.Query(ctx, db.TieringOp("read a merge cursor"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT (SELECT state::text FROM merge_cursor WHERE topic_id = $1 AND partition = $2)`,
			tp.TopicID, tp.Partition).Scan(&cursor)
	})
	return cursor, err
}

// SaveMergeCursor stores JSON until the topic is deleted. It is not fenced: a former leader's cursor is true as well.
func (s *Store) SaveMergeCursor(ctx context.Context, tp metadata.TopicPartition, cursor []byte) error {
	return s.db.Update(ctx, db.TieringOp("save a merge cursor"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO merge_cursor (topic_id, partition, state)
			SELECT topic_id, $2, $3::text::jsonb FROM topic WHERE topic_id = $1 FOR KEY SHARE
			ON CONFLICT (topic_id, partition) DO UPDATE SET state = excluded.state`,
			tp.TopicID, tp.Partition, string(cursor))
		return err
	})
}

// IsBeingErased reports whether a topic has an open erasure, or a dry run of one.
func (s *Store) IsBeingErased(ctx context.Context, topic metadata.TopicID) (open bool, err error) {
	err = s.db.Query(ctx, db.TieringOp("ask for open erasures"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM erasure WHERE topic_id = $1 AND done_at IS NULL)`, topic).
			Scan(&open)
	})
	return open, err
}

// AdoptMerged applies the edit by which a clone follows a merge of its source. The segment to add needs no intent. If
// it has a row already, nothing changes and the result is false. The errors are those of ReplaceSegments.
func (s *Store) AdoptMerged(ctx context.Context, e metadata.SegmentEdit) (adopted bool, err error) {
	err = s.db.Update(ctx, db.TieringOp("adopt a merged segment"), func(ctx context.Context, tx pgx.Tx) error {
		if err := cluster.LockLed(ctx, tx, e.Partition, e.Fence.Leader, e.Fence.Epoch, `FOR SHARE`); err != nil {
			return err
		}
		err := tx.QueryRow(ctx, `SELECT NOT EXISTS (SELECT FROM remote_segment WHERE segment_id = $1)`, e.Add[0].ID).
			Scan(&adopted)
		if err != nil || !adopted {
			return err
		}
		if err := InsertIntent(ctx, tx, e.Add[0], e.Fence.Leader); err != nil {
			return err
		}
		_, err = ApplyEdits(ctx, s.db, tx, e)
		return err
	})
	return adopted && err == nil, err
}
