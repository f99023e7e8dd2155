package groups

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// AllOffsets returns the committed offsets of all groups as of one moment. There may be millions,
// which take longer than a broker's statement may. Of share groups it returns the start offsets.
func (s *Store) AllOffsets(ctx context.Context) (map[metadata.GroupPartition]int64, error) {
	all := map[metadata.GroupPartition]int64{}
	err := s.db.UpdateLong(ctx, db.AdminOp("read all offsets"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT group_id, topic_id, partition, off FROM `+schema.GroupOffsets+` AS o`)
		if err != nil {
			return err
		}

		var group []byte
		var tp metadata.TopicPartition
		var offset int64
		_, err = pgx.ForEachRow(rows, []any{&group, &tp.TopicID, &tp.Partition, &offset}, func() error {
			all[metadata.GroupPartition{Group: string(group), TopicPartition: tp}] = offset
			return nil
		})
		return err
	})
	return all, err
}
