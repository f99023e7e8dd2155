package restore

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
)

// ReadClusterID returns the id of the cluster in the database at url, or uuid.Nil if it has none, and whether a broker
// has a session. It changes nothing, and works with any release's schema.
func ReadClusterID(ctx context.Context, url string) (id uuid.UUID, running bool, err error) {
	err = inLongTransaction(ctx, url, db.AdminOp("read the cluster id"), func(tx pgx.Tx) error {
		var tables bool
		if err := tx.QueryRow(ctx, `SELECT to_regclass('cluster') IS NOT NULL`).Scan(&tables); err != nil || !tables {
			return err
		}
		err := tx.QueryRow(ctx, `SELECT cluster_id,
			EXISTS (SELECT FROM broker_lease WHERE expires_at > clock_timestamp()) FROM cluster`).Scan(&id, &running)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	return id, running, err
}
