package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// Quorum reads which broker is the controller, and how far the brokers follow the metadata.
func (s *Store) Quorum(ctx context.Context) (metadata.Quorum, error) {
	var q metadata.Quorum
	err := s.db.View(ctx, db.BrokerOp("describe quorum"), func(ctx context.Context, tx pgx.Tx) error {
		q = metadata.Quorum{}
		err := tx.QueryRow(ctx, `SELECT broker_id, epoch, v, clock_timestamp() FROM controller_epoch, meta_version`).
			Scan(&q.Controller, &q.Epoch, &q.Version, &q.ReadAt)
		if err != nil {
			return err
		}

		// A broker that took its leave has the end '-infinity', as one that never sent a heartbeat.
		rows, err := tx.Query(ctx, `SELECT broker_id, applied_version, heard FROM
			(SELECT *, `+heardAt+` AS heard FROM broker_lease) AS l WHERE isfinite(heard) ORDER BY broker_id`)
		if err != nil {
			return err
		}
		q.Members, err = pgx.CollectRows(rows, pgx.RowToStructByPos[metadata.QuorumMember])
		return err
	})
	return q, err
}
