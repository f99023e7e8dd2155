package losses

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/schema"
)

// Losses lists the losses that nobody has accepted, by topic, partition and offset. Those of cause DamagedObject come
// from the manifest, and end when their segment is replaced, removed or found intact.
func (s *Store) Losses(ctx context.Context) (all []Loss, err error) {
	err = s.db.Query(ctx, db.TieringOp("list losses"), func(ctx context.Context, q db.Querier) error {
		// refused_at stays set while a repair is retried.
		rows, err := q.Query(ctx, `SELECT topic_id, name, partition, leader_epoch, first_offset, end_offset,
				cause, found_at
			FROM (SELECT topic_id, partition, leader_epoch, first_offset, end_offset, cause, found_at
					FROM partition_loss WHERE accepted_at IS NULL
				UNION ALL SELECT topic_id, partition, -1, base_offset, end_offset, $1::text, found_at
					FROM damaged_segment JOIN remote_segment USING (segment_id)
					WHERE state = 1 AND refused_at IS NOT NULL) AS l
			JOIN topic AS t USING (topic_id) WHERE NOT `+schema.IsHidden+`
			ORDER BY name, partition, first_offset, leader_epoch`, string(DamagedObject))
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Loss])
		return err
	})
	return all, err
}

// MarkAccepted accepts exactly these results of Losses, so one that was stored meanwhile stays. It does nothing for
// the cause DamagedObject, whose segments manifest.Store.AcceptLoss gives up.
func (s *Store) MarkAccepted(ctx context.Context, losses []Loss) error {
	if len(losses) == 0 {
		return nil
	}
	return s.db.Change(ctx, db.AdminOp("accept losses"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		var b pgx.Batch
		for _, l := range losses {
			b.Queue(`UPDATE partition_loss SET accepted_at = clock_timestamp()
				WHERE (topic_id, partition, leader_epoch, first_offset) = ($1, $2, $3, $4) AND accepted_at IS NULL`,
				l.TopicID, l.Partition, l.LeaderEpoch, l.First)
		}
		return true, tx.SendBatch(ctx, &b).Close()
	})
}
