package restore

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/image"
)

// selectClonedFrom is the result of ClonedFrom, also in a schema from before clones.
const selectClonedFrom = `coalesce((SELECT (to_jsonb(own) ->> 'cloned_from')::uuid FROM cluster AS own),
	'00000000-0000-0000-0000-000000000000')`

// ClonedFrom returns the cluster of which this one is a clone, uuid.Nil if it is none.
func (s *Store) ClonedFrom(ctx context.Context) (source uuid.UUID, err error) {
	err = s.db.Query(ctx, db.BrokerOp("ask for the source of a clone"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT `+selectClonedFrom).Scan(&source)
	})
	return source, err
}

// MakeClone turns the database of a restore into that of another cluster, which has the id cluster and
// knows no way to the brokers of the first. It comes before EndRestore.
func (s *Store) MakeClone(ctx context.Context, cluster uuid.UUID) error {
	return s.db.UpdateLong(ctx, db.AdminOp("make a clone"), func(tx pgx.Tx) error {
		var batch pgx.Batch
		batch.Queue(`UPDATE cluster SET cloned_from = cluster_id, cluster_id = $1, restored_at = NULL,
			held_until = NULL,
			previous_backups = NULL`, cluster)

		// The brokers stay, because replicas name them. Their endpoints also tell their feature levels.
		batch.Queue(`UPDATE broker SET host = '', port = 0, endpoints = CASE WHEN jsonb_typeof(endpoints) = 'array' THEN
			(SELECT jsonb_agg(e || '{"host": "", "port": 0}') FROM jsonb_array_elements(endpoints) AS e) END`)

		// The settings of single brokers have their listeners and keystores. A token is a login there.
		batch.Queue(`DELETE FROM broker_config WHERE broker_id >= 0 OR broker_id = ` + image.DrainingID)
		batch.Queue(`DELETE FROM delegation_token`)
		batch.Queue(`UPDATE log_dir SET abandoned = NULL`) // these disks are the source's

		// The clone's tables get other ids, and so other keys. The source soon deletes the files that it has now.
		batch.Queue(`DELETE FROM iceberg_table`)
		batch.Queue(`DELETE FROM iceberg_object`)

		// The source may complete these uploads, and a restore of the clone would take them for its own.
		batch.Queue(`UPDATE remote_segment SET state = 3, changed_at = clock_timestamp(),
			reason = 'being uploaded by the source of the clone' WHERE state = 0`)
		return tx.SendBatch(ctx, &batch).Close()
	})
}
