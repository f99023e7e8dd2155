package tables

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/table"
)

// Reconcile gives a table the schema of t, and discards objects. It is for a restored database that no broker uses
// yet, whose history is unsettled.
func (s *Store) Reconcile(ctx context.Context, t table.Table, discard []string) error {
	schema, sum := encodeSchema(t.Schema)
	return s.conn().UpdateLong(ctx, db.AdminOp("restore a table"), func(tx pgx.Tx) error {
		l := &locked{Tx: tx, id: t.ID, stale: t.Stale, latest: t.Latest, successor: t.Successor}
		l.revise(`, schema = $2, schema_sums = $3`, schema, []int64{sum})
		if err := l.discard(ctx, t, table.Discard{Keys: discard}); err != nil {
			return err
		}
		return tx.SendBatch(ctx, &l.writes).Close()
	})
}
