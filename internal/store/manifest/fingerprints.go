package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// LiveFingerprints returns for each partition a hash of its live segments, which changes whenever they do. It reads
// all their rows, and so is for partitions that have few.
func (s *Store) LiveFingerprints(ctx context.Context,
	partitions []metadata.TopicPartition) (map[metadata.TopicPartition]int64, error) {
	topics, numbers := make([]uuid.UUID, len(partitions)), make([]int32, len(partitions))
	for i, tp := range partitions {
		topics[i], numbers[i] = tp.TopicID, tp.Partition
	}

	hashes := map[metadata.TopicPartition]int64{}
	err := s.db.Query(ctx, db.TieringOp("compare live segments"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT p.topic_id, p.partition,
				(SELECT coalesce(hashtextextended(string_agg(concat(segment_id, shares), '' ORDER BY end_offset), 0), 0)
				FROM remote_segment s WHERE s.topic_id = p.topic_id AND s.partition = p.partition AND state = 1)
			FROM unnest($1::uuid[], $2::int[]) AS p (topic_id, partition)`, topics, numbers)
		if err != nil {
			return err
		}

		var tp metadata.TopicPartition
		var hash int64
		_, err = pgx.ForEachRow(rows, []any{&tp.TopicID, &tp.Partition, &hash}, func() error {
			hashes[tp] = hash
			return nil
		})
		return err
	})
	return hashes, err
}
