package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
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
