package erase

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
)

// ErasureCheckpoint returns what SaveErasureCheckpoint has stored last, or nil. The end of the erasure removes it.
//
// verified is true if the erasure would have ended, were this its only partition: nobody has found anything in it
// since the last round began, which was not the first. A damaged object may belong to any partition.
func (s *Store) ErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32) (data []byte, verified bool,
	err error) {
	err = s.db.Query(ctx, db.TieringOp("read an erasure's checkpoint"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT
			(SELECT checkpoint FROM erasure_partition WHERE erasure_id = $1 AND partition = $2),
			EXISTS (SELECT FROM erasure AS e WHERE erasure_id = $1 AND round > 2 AND NOT EXISTS (
				SELECT FROM erasure_finding AS f WHERE f.erasure_id = $1 AND f.round >= e.round - 1
					AND partition IN (0, $2) AND (partition = $2 OR records = 0)))`, id, partition).
			Scan(&data, &verified)
	})
	return data, verified, err
}

// SaveErasureCheckpoint replaces a partition's checkpoint, and raises its count of segments that were skipped for their
// key filters. It is not fenced: the checkpoint of a former leader is true as well.
func (s *Store) SaveErasureCheckpoint(ctx context.Context, id uuid.UUID, partition int32, data []byte,
	skipped int) error {
	return s.db.Update(ctx, db.TieringOp("save an erasure's checkpoint"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE erasure_partition SET checkpoint = $3, skipped = greatest(skipped, $4)
			WHERE erasure_id = $1 AND partition = $2
				AND EXISTS (SELECT FROM erasure WHERE erasure_id = $1 AND done_at IS NULL)`,
			id, partition, data, skipped)
		return err
	})
}
