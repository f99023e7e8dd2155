package postgres

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// Forget notes that objects of live segments are not in the bucket any more.
func (s *Store) Forget(ctx context.Context, ids []uuid.UUID) error {
	return s.update(ctx, segmentOp("forget segments"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE remote_segment SET state = 3, changed_at = clock_timestamp(),
				reason = 'not in the bucket when the metadata was restored'
			WHERE segment_id = ANY ($1) AND state = 1`, ids)
		return err
	})
}

// ForgetShared is for segments ids whose objects are not in the bucket any more. Those that share
// them share live ones with the same bytes instead. Live segments for which there are none are
// forgotten, and returned.
func (s *Store) ForgetShared(ctx context.Context, ids []uuid.UUID) (forgotten []uuid.UUID, err error) {
	err = s.update(ctx, segmentOp("forget shared objects"), func(ctx context.Context, tx pgx.Tx) error {
		if err := shareInstead(ctx, tx, ids); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `UPDATE remote_segment SET state = 3, changed_at = clock_timestamp(),
				reason = 'not in the bucket when the metadata was restored'
			WHERE shares = ANY ($1) AND state = 1 RETURNING segment_id`, ids)
		if err != nil {
			return err
		}
		if forgotten, err = pgx.CollectRows(rows, pgx.RowTo[uuid.UUID]); err != nil {
			return err
		}

		// A doomed segment may still name them. The ledger could not forget them then.
		_, err = tx.Exec(ctx, `UPDATE remote_segment SET shares = NULL WHERE shares = ANY ($1)`, ids)
		return err
	})
	return forgotten, err
}
