package groups

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/db"
	"varve/metadata"
)

// positionsOp is patient, because only metrics wait for it.
var positionsOp = db.Op{Name: "read offsets for metrics", Kafka: kerr.CoordinatorNotAvailable, Background: true}

// PositionsInShards returns the committed offsets of the groups of some coordinator shards, by
// group. If there are more than limit, it leaves out the last groups as a whole. unread is how many
// offsets these have.
func (s *Store) PositionsInShards(ctx context.Context, shards []int32, limit int) (positions []metadata.Position,
	unread int, err error) {
	return s.positions(ctx, `group_id IN (SELECT group_id FROM grp WHERE shard = ANY ($2::int[]))`, limit, shards)
}

// PositionsInPartitions is PositionsInShards for the offsets of all groups in some partitions.
func (s *Store) PositionsInPartitions(ctx context.Context, tps []metadata.TopicPartition,
	limit int) (positions []metadata.Position, unread int, err error) {
	topics := make([][16]byte, len(tps))
	partitions := make([]int32, len(tps))
	for i, tp := range tps {
		topics[i] = tp.TopicID
		partitions[i] = tp.Partition
	}
	return s.positions(ctx, `(topic_id, partition) IN (SELECT * FROM unnest($2::uuid[], $3::int[]))`, limit, topics,
		partitions)
}

// positions reads the offsets that meet a condition, whose arguments begin with $2. A negative
// offset says that the group has none.
func (s *Store) positions(ctx context.Context, condition string, limit int, args ...any) ([]metadata.Position, int,
	error) {
	var found []metadata.Position
	var total int
	err := s.db.View(ctx, positionsOp, func(ctx context.Context, tx pgx.Tx) error {
		// One more row than the limit shows whether the last group is complete.
		rows, err := tx.Query(ctx, `SELECT group_id, topic_id, partition, off, count(*) OVER () FROM grp_offset
			WHERE off >= 0 AND `+condition+` ORDER BY group_id LIMIT $1`, append([]any{limit + 1}, args...)...)
		if err != nil {
			return err
		}

		var at metadata.Position
		var group []byte
		found = nil
		_, err = pgx.ForEachRow(rows, []any{&group, (*[16]byte)(&at.TopicID), &at.Partition, &at.Offset, &total},
			func() error {
				// The rows of a group share one copy of its name, which may be long.
				if at.Group != string(group) {
					at.Group = string(group)
				}
				found = append(found, at)
				return nil
			})
		return err
	})
	if err != nil || len(found) <= limit {
		return found, 0, err
	}

	end := limit
	for end > 0 && found[end-1].Group == found[limit].Group {
		end--
	}
	return found[:end], total - end, nil
}
