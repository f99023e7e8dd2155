package restore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/losses"
	"varve/internal/store/schema"
	"varve/metadata"
)

// SetRestoredTo stores the time of the restored metadata, unless that has a pending restore to an earlier one. Share
// groups without a start offset begin as of then, until AcceptRestore. Call it before HoldObjects.
func (s *Store) SetRestoredTo(ctx context.Context, at time.Time) error {
	return s.db.Update(ctx, db.AdminOp("store the time of the backup"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE cluster
			SET restored_to = least($1, CASE WHEN restored_at IS NOT NULL THEN restored_to END)`, at)
		return err
	})
}

// HoldObjects has the database of a restore delete no object that it knows now, until AcceptRestore.
// previous is metadata.PendingRestore.Previous.
func (s *Store) HoldObjects(ctx context.Context, previous []time.Time) (pending *metadata.PendingRestore, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("hold the objects in the bucket"), func(tx pgx.Tx) error {
		// The clock of the lost Postgres may have been ahead.
		_, err := tx.Exec(ctx, `UPDATE cluster SET restored_at = clock_timestamp(), previous_backups = $1,
			held_until = greatest(clock_timestamp(), (SELECT max(created_at) FROM remote_segment),
				(SELECT max(deleted_at) FROM kept_topic))`, append([]time.Time{}, previous...))
		if err != nil {
			return err
		}
		return tx.QueryRow(ctx, `SELECT `+schema.SelectPendingRestore).Scan(&pending)
	})
	return pending, err
}

// AcceptRestore ends what HoldObjects has begun, and returns the restore that was pending, or nil. It
// fails with ErrUnfinishedRestore while a restore is at work.
func (s *Store) AcceptRestore(ctx context.Context) (accepted *metadata.PendingRestore, err error) {
	if _, err := s.RestoreID(ctx); err != nil {
		return nil, err
	}
	err = s.db.Change(ctx, db.AdminOp("accept the restore"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := tx.QueryRow(ctx, `SELECT `+schema.SelectPendingRestore).Scan(&accepted); err != nil ||
			accepted == nil {
			return false, err
		}
		if err := losses.AcceptRestore(ctx, tx); err != nil {
			return false, err
		}
		_, err := tx.Exec(ctx, `UPDATE cluster SET restored_at = NULL, held_until = NULL, previous_backups = NULL`)
		return true, err
	})
	return accepted, err
}
