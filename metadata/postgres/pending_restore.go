package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// selectPendingRestore is a metadata.PendingRestore in JSON, or null.
const selectPendingRestore = `(SELECT jsonb_build_object('at', restored_at, 'previous', previous_backups)
	FROM cluster WHERE restored_at IS NOT NULL)`

// isKept holds for a kept_topic k whose time is not over. That of a topic which was deleted before a
// pending restore lasts until the acceptance.
const isKept = `(k.ends_at > clock_timestamp()
	OR k.partitions <> '[]' AND k.deleted_at <= coalesce((SELECT held_until FROM cluster), '-infinity'))`

// HoldObjects has the database of a restore delete no object that it knows now, until AcceptRestore.
// previous is metadata.PendingRestore.Previous.
func (s *Store) HoldObjects(ctx context.Context, previous []time.Time) (pending *metadata.PendingRestore, err error) {
	err = s.updateLong(ctx, adminOp("hold the objects in the bucket"), func(tx pgx.Tx) error {
		// The clock of the lost Postgres may have been ahead.
		_, err := tx.Exec(ctx, `UPDATE cluster SET restored_at = clock_timestamp(), previous_backups = $1,
			held_until = greatest(clock_timestamp(), (SELECT max(created_at) FROM remote_segment),
				(SELECT max(deleted_at) FROM kept_topic))`, append([]time.Time{}, previous...))
		if err != nil {
			return err
		}
		return tx.QueryRow(ctx, `SELECT `+selectPendingRestore).Scan(&pending)
	})
	return pending, err
}

// AcceptRestore ends what HoldObjects has begun, and returns the restore that was pending, or nil. It
// fails with ErrUnfinishedRestore while a restore is at work.
func (s *Store) AcceptRestore(ctx context.Context) (accepted *metadata.PendingRestore, err error) {
	if _, err := s.RestoreID(ctx); err != nil {
		return nil, err
	}
	err = s.change(ctx, adminOp("accept the restore"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := tx.QueryRow(ctx, `SELECT `+selectPendingRestore).Scan(&accepted); err != nil || accepted == nil {
			return false, err
		}
		_, err := tx.Exec(ctx, `UPDATE cluster SET restored_at = NULL, held_until = NULL, previous_backups = NULL`)
		return true, err
	})
	return accepted, err
}

// notHeld returns what a condition on segments has to begin with, so that it leaves out those that a
// pending restore holds. It adds its arguments to args.
//
// An erasure overrides the hold. It dooms objects with its keys, and waits for those that it has found
// through a fork and that were doomed already (undeleted).
func notHeld(ctx context.Context, tx pgx.Tx, args pgx.NamedArgs) (string, error) {
	var until *time.Time
	if err := tx.QueryRow(ctx, `SELECT (SELECT held_until FROM cluster)`).Scan(&until); err != nil || until == nil {
		return "", err
	}
	args["heldUntil"], args["erased"] = *until, metadata.ReasonErased
	return `(created_at > @heldUntil OR reason = @erased OR state = 2 AND reason <> ALL (@stay) AND segment_id IN (
		SELECT segment_id FROM erasure_finding JOIN erasure USING (erasure_id)
		WHERE done_at IS NULL AND NOT dry_run)) AND `, nil
}
