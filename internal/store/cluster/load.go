package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// ReportLoad stores the load of broker self. If load.Partitions is nil, those of its last report
// stay, and are not written again. It fails with STALE_BROKER_EPOCH.
func (s *Store) ReportLoad(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	load metadata.BrokerLoad) error {
	var partitions []byte
	if load.Partitions != nil {
		partitions = encodeLoads(load.Partitions)
	}
	return s.db.Update(ctx, db.BrokerOp("report load"), func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx,
			`INSERT INTO broker_load AS l (broker_id, reported_at, disk_bytes, free_bytes, partitions)
			SELECT broker_id, clock_timestamp(), $3, $4, coalesce($5::bytea, '') FROM broker
			WHERE broker_id = $1 AND epoch = $2
			ON CONFLICT (broker_id) DO UPDATE SET reported_at = excluded.reported_at, disk_bytes = $3,
				free_bytes = $4, partitions = coalesce($5, l.partitions)`,
			self, epoch, load.DiskBytes, load.FreeBytes, partitions)
		if err == nil && tag.RowsAffected() == 0 {
			err = staleIfNone(pgx.ErrNoRows, self, epoch)
		}
		return err
	})
}

// BrokerLoads returns the last report of each registered broker that has made one, dead brokers
// included. It reads about ten bytes per replica.
func (s *Store) BrokerLoads(ctx context.Context) (loads map[metadata.BrokerID]metadata.BrokerLoad, err error) {
	err = s.db.Query(ctx, db.AdminOp("read broker loads"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT broker_id, greatest(clock_timestamp() - reported_at, '0'), disk_bytes,
			free_bytes, partitions FROM broker_load`)
		if err != nil {
			return err
		}

		loads = map[metadata.BrokerID]metadata.BrokerLoad{}
		var id metadata.BrokerID
		var l metadata.BrokerLoad
		var partitions []byte
		_, err = pgx.ForEachRow(rows, []any{&id, &l.Age, &l.DiskBytes, &l.FreeBytes, &partitions}, func() error {
			l.Partitions = decodeLoads(partitions)
			loads[id] = l
			return nil
		})
		return err
	})
	return loads, err
}
