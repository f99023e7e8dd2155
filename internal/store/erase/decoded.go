package erase

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// ErasureDecoding reports whether an erasure matches decoded keys, and returns its topic with the name at the request.
func (s *Store) ErasureDecoding(ctx context.Context, id uuid.UUID) (topic metadata.TopicID, name string, decodes bool,
	err error) {
	err = s.db.Query(ctx, db.TieringOp("read the keys of an erasure"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT topic_id, topic, decode_keys FROM erasure WHERE erasure_id = $1`, id).
			Scan(&topic, &name, &decodes)
	})
	return topic, name, decodes, err
}

// NoteUndecodedKey records that an erasure has left a key which may be one of its own: it could not decode it, or not
// tell whether its type is meant.
func (s *Store) NoteUndecodedKey(ctx context.Context, id uuid.UUID) error {
	return s.db.Update(ctx, db.TieringOp("report on an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE erasure SET undecoded_keys = true WHERE erasure_id = $1 AND done_at IS NULL`, id)
		return err
	})
}
