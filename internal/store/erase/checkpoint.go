package erase

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
)

// ErasureCheckpoint returns what SaveErasureCheckpoint has stored last, or nil. The end of the erasure removes it.
func (s *Store) ErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32) (data []byte, err error) {
	err = s.db.Query(ctx, db.TieringOp("read an erasure's checkpoint"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT (SELECT checkpoint FROM erasure_partition
			WHERE erasure_id = $1 AND partition = $2)`, id, partition).Scan(&data)
	})
	return data, err
}

// SaveErasureCheckpoint replaces a partition's checkpoint. It is not fenced: that of a former leader is true as well.
func (s *Store) SaveErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32, data []byte) error {
	return s.db.Update(ctx, db.TieringOp("save an erasure's checkpoint"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE erasure_partition SET checkpoint = $3 WHERE erasure_id = $1 AND partition = $2
			AND EXISTS (SELECT FROM erasure WHERE erasure_id = $1 AND done_at IS NULL)`, id, partition, data)
		return err
	})
}
