package clone

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
)

// What a move has brought belongs to this cluster from then on. Table imported outlives it, so that
// a later round of the move does not undo its deletion.

// markBytes is how many bytes at the end of a copied topic's id stand for the topic in Kafka.
const markBytes = 6

// ImportedTopics returns which topics Arrive has ever made, by the last six bytes of their ids.
func (s *Store) ImportedTopics(ctx context.Context) (marks map[[markBytes]byte]bool, err error) {
	err = s.db.Query(ctx, db.AdminOp("list imported topics"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT id FROM imported WHERE kind = 'topic'`)
		if err != nil {
			return err
		}
		marks = map[[markBytes]byte]bool{}
		var id []byte
		_, err = pgx.ForEachRow(rows, []any{&id}, func() error { marks[[markBytes]byte(id)] = true; return nil })
		return err
	})
	return marks, err
}
