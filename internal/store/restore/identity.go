package restore

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/base/wait"
	"varve/internal/store/db"
	"varve/internal/store/schema"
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

// An Identity says which cluster a database has. The zero value is that of an empty one, with or without tables.
type Identity struct {
	Cluster   uuid.UUID
	Restore   uuid.UUID // as Store.RestoreID
	Restoring bool      // a restore is running, or has failed; the ids mean nothing then
}

// ReadIdentity returns that of the database at url. It changes nothing, and works with any release's schema.
func ReadIdentity(ctx context.Context, url string) (id Identity, err error) {
	err = inLongTransaction(ctx, url, db.ConnectOp, func(tx pgx.Tx) error {
		// This runs before a pooler in transaction mode is refused, so it prepares no statement.
		// The simple protocol would refuse a database whose encoding is not UTF8.
		const mode = pgx.QueryExecModeExec
		var tables, readable bool
		err := tx.QueryRow(ctx, `SELECT EXISTS (`+restoreLockHolder+`),
			to_regclass('schema_applied') IS NOT NULL AND to_regclass('cluster') IS NOT NULL,
			has_table_privilege(to_regclass('cluster'), 'SELECT') IS TRUE`, mode).
			Scan(&id.Restoring, &tables, &readable)
		if err != nil || id.Restoring || !tables {
			return err
		}
		if !readable { // CheckPrivileges names the GRANT
			if err := schema.CheckPrivileges(ctx, tx); err != nil {
				return err
			}
		}

		var restore uuid.NullUUID
		err = tx.QueryRow(ctx, `SELECT cluster_id, to_jsonb(c) ->> 'restore_id' FROM cluster AS c`, mode).
			Scan(&id.Cluster, &restore)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		id.Restore, id.Restoring = restore.UUID, restore.UUID == unfinishedRestore || restore.UUID == unfinishedJoin
		return err
	})
	return id, err
}

// AwaitUnlocked returns when no restore holds LockRestore in the database at url. log may be nil.
func AwaitUnlocked(ctx context.Context, url string, log *slog.Logger) error {
	for first := true; ; first = false {
		var locked bool
		err := inLongTransaction(ctx, url, db.ConnectOp, func(tx pgx.Tx) error {
			return tx.QueryRow(ctx, `SELECT EXISTS (`+restoreLockHolder+`)`, pgx.QueryExecModeExec).
				Scan(&locked)
		})
		if err != nil || !locked {
			return err
		}
		if first && log != nil {
			log.Info("waiting for `varve restore` to end")
		}
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
