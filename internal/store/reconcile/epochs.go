package reconcile

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"varve/internal/replication/txnrow"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/metadata"
)

// RaiseEpochs holds a hearing in which only known, the image that the caller had, is heard. So all
// epochs and the version rise. It does nothing if a hearing has ended since the image since.
//
// Deprecated: Use [Store.Testify] with Reopens, which waits for the other brokers.
func (s *Store) RaiseEpochs(ctx context.Context, since, known *metadata.Image, _ int32) error {
	return s.db.Update(ctx, db.BrokerOp("raise epochs"), func(ctx context.Context, tx pgx.Tx) error {
		r, err := LockHistory(ctx, tx)
		if err != nil || r.id != since.History.ID {
			return err
		}
		if err := lockAll(ctx, tx); err != nil {
			return err
		}

		r.round.Known = known.Version - 1
		if err := s.recall(ctx, tx, r, metadata.Testimony{Memory: known, Reopens: true}); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `UPDATE meta_version SET v = $1 WHERE v < $1`, known.Version); err != nil {
			return err
		}
		return BeginHistory(ctx, tx, r)
	})
}

// lockAll locks the controller's role, topics with those that can be restored, partitions and
// coordinator shards, in the order of locks. Others can still read them.
//
// It locks the tables, and not their rows. Postgres lets FOR SHARE pass a transaction that waits for
// the same row, so overlapping commits of offsets could keep a hearing waiting for ever. Those who
// want a table wait in line.
func lockAll(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `LOCK TABLE controller_epoch, controller_lease, kept_topic, topic, partition,
		coordinator_shard IN EXCLUSIVE MODE`)
	return err
}

// raiseAll raises the epochs that lost commits may have given out already: to floor at least, and
// then by by; numbers near their end by half of what is left. The controller is elected anew.
func raiseAll(ctx context.Context, tx pgx.Tx, floor, by int32) error {
	const raised = `greatest(%[1]s, $1) + least($2, (2147483647 - greatest(%[1]s, $1)) / 2)`
	var b pgx.Batch
	for _, sql := range []string{
		`UPDATE controller_epoch SET epoch = greatest(epoch, $1) + $2, broker_id = -1`,
		`UPDATE controller_lease SET epoch = greatest(epoch, $1) + $2, expires_at = '-infinity', absences = NULL`,
		`UPDATE partition SET leader_epoch = ` + fmt.Sprintf(raised, "leader_epoch") + `, partition_epoch = ` +
			fmt.Sprintf(raised, "partition_epoch"),
		`UPDATE coordinator_shard SET epoch = ` + fmt.Sprintf(raised, "epoch"),
	} {
		b.Queue(sql, floor, by)
	}

	// Producer ids go by a clock, which may be behind that of the server that is gone: by an hour
	// at most, in microseconds.
	b.Queue(`UPDATE producer_id_block
		SET next = greatest(next, extract(epoch FROM clock_timestamp())::bigint * 1000000) + 3600000000`)

	// Raising the epochs of producers would fence those that run. Their successors get new ids instead.
	b.Queue(`INSERT INTO broker_config (broker_id, name, value) SELECT $1, $2, next::text FROM producer_id_block
		ON CONFLICT (broker_id, name) DO UPDATE SET value = excluded.value`,
		int32(txnrow.StoreID), txnrow.FirstProducerIDName)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return err
	}

	if err := cluster.RemoveBucketAfterFailover(ctx, tx, nil); err != nil {
		return err
	}
	return cluster.SkipNodeIDs(ctx, tx)
}
