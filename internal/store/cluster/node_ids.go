package cluster

import (
	"context"
	"errors"
	"math"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// AllocateNodeID returns an id that no broker has had, for the new log directory dir. A retry gets
// the same one. It needs ClusterID to have been called, and fails as unavailable during a hearing.
func (s *Store) AllocateNodeID(ctx context.Context, dir metadata.DirID) (id metadata.BrokerID, err error) {
	err = s.db.Update(ctx, db.BrokerOp("allocate a node id"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock($1) WHERE settled_history()`, registrationLock)
		if err != nil {
			return err
		}
		err = tx.QueryRow(ctx, `SELECT node_id FROM log_dir WHERE dir_id = $1`, dir).Scan(&id)
		if !errors.Is(err, pgx.ErrNoRows) {
			return err
		}

		// An operator may have chosen ids in this range.
		for taken := true; taken; {
			err := tx.QueryRow(ctx, `UPDATE cluster SET last_node_id = last_node_id + 1 RETURNING last_node_id,
				EXISTS (SELECT FROM broker WHERE broker_id = last_node_id)
					OR EXISTS (SELECT FROM log_dir WHERE node_id = last_node_id)`).Scan(&id, &taken)
			if err != nil {
				return err
			}
		}
		_, err = tx.Exec(ctx, `INSERT INTO log_dir (dir_id, generation, node_id) VALUES ($1, 0, $2)`, dir, id)
		return err
	})
	return id, err
}

// claimDirs records whose directories those of a registration are. If the controller had
// unregistered that broker, it is abandoned no longer.
func claimDirs(ctx context.Context, tx pgx.Tx, r metadata.Registration) error {
	_, err := tx.Exec(ctx, `UPDATE log_dir SET node_id = $1, abandoned = NULL WHERE dir_id = ANY ($2) OR node_id = $1`,
		r.ID, r.Dirs)
	return err
}

// SkipNodeIDs passes the automatic ids that lost commits may have given out.
func SkipNodeIDs(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `UPDATE cluster SET last_node_id = last_node_id + $1`, metadata.EpochGap)
	return err
}

// RecoverNodeIDs passes the automatic ids that a broker remembers: the lost commits may include a
// SkipNodeIDs.
func RecoverNodeIDs(ctx context.Context, tx pgx.Tx, memory *metadata.Image) error {
	var last metadata.BrokerID
	for id, b := range memory.Brokers {
		if b.AutoID && id < math.MaxInt32/2 { // a higher one was a node.id once, and must not use up the range
			last = max(last, id)
		}
	}
	_, err := tx.Exec(ctx, `UPDATE cluster SET last_node_id = $1 WHERE last_node_id < $1`, last)
	return err
}
