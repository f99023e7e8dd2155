package postgres

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// What follows mends a database that was made from a copy, before any broker uses it. Nothing of it
// raises meta_version: nobody follows that yet.

// beginRestore makes the database no broker's until EndRestore. Its history is another one from
// then on, also in the server that had the lost database. So brokers compare it with what they
// remember, and all epochs rise, before anything is decided
// (docs/design/0007-forgetful-postgres.md). mark is unfinishedRestore or unfinishedJoin.
func beginRestore(ctx context.Context, tx pgx.Tx, mark uuid.UUID) error {
	if _, err := tx.Exec(ctx, `UPDATE cluster SET restore_id = $1`, mark); err != nil {
		return err
	}

	// A segment that was doomed with its topic has changed when the topic was deleted, and a copy
	// of what has changed lately may lack that.
	_, err := tx.Exec(ctx, `INSERT INTO deleted_topic (topic_id) SELECT DISTINCT topic_id FROM remote_segment s
		WHERE state = 1 AND NOT EXISTS (SELECT FROM topic t WHERE t.topic_id = s.topic_id)
			AND NOT EXISTS (SELECT FROM kept_topic k WHERE k.topic_id = s.topic_id) ON CONFLICT DO NOTHING`)
	if err != nil {
		return err
	}

	// No server writes a history of this name, so the brokers hold a hearing first. The copy has an
	// earlier one, which may have been about this very server, and does not count.
	_, err = tx.Exec(ctx, `UPDATE history SET server = 'restored from the bucket', opened = ''`)
	return err
}

// updateLong runs f in one transaction, in which each statement may take as long as it needs: it
// may change all partitions of a cluster, or all offsets of its groups.
func (s *Store) updateLong(ctx context.Context, o op, f func(tx pgx.Tx) error) error {
	conn, tx, err := s.beginLong(ctx, pgx.TxOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	if err := f(tx); err != nil {
		return o.wrap(err)
	}
	return o.wrap(tx.Commit(ctx))
}

// EndRestore notes that restore id has made this database. Brokers may use it from then on.
//
// If the server does not tell its history, they hold no hearing. So a new history begins here, and
// each broker is heard as one that comes late: in the old epochs, logs have records that the
// database does not know of.
func (s *Store) EndRestore(ctx context.Context, id uuid.UUID) error {
	return s.update(ctx, adminOp("end the restore"), func(ctx context.Context, tx pgx.Tx) error {
		// A backup has rows, and no constraints.
		im, err := lockLevel(ctx, tx)
		if err == nil && len(im.Brokers) > 0 {
			err = refuseReleasedBrokers(ctx, tx, im, im.FeatureLevel())
		}
		if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `UPDATE cluster SET restore_id = $1`, id); err != nil {
			return err
		}

		r, err := readRecord(ctx, tx)
		if err != nil || r.server != "" || r.settled == "" {
			return err
		}
		return beginHistory(ctx, tx, r)
	})
}

// beginHistory settles a new history without a hearing.
func beginHistory(ctx context.Context, tx pgx.Tx, r record) error {
	r, err := openHearing(ctx, tx, r)
	if err == nil {
		err = r.save(ctx, tx)
	}
	if err != nil {
		return err
	}
	return r.settleHistory(ctx, tx)
}
