package reconcile

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/txn"
	"varve/metadata"
)

// RaiseEpochs raises what lost commits may have given out already: the leader epoch and the
// partition epoch of every partition, and the epochs of the coordinator shards and of the
// controller, which is elected anew. They rise by by, and numbers near their end by half of what is
// left. Before that, partitions become again what known, the image that the caller had, has of
// them: see metadata.Recalled. What this broker remembers of transactions and share groups is put back, too.
//
// The version rises, too. Otherwise brokers that had seen more of what was lost than the caller
// would go on refusing it, with epochs that nobody else has any more.
//
// Others may find the same at the same time. So by counts from since, an image of the same
// database: what they have raised meanwhile is not raised again.
func (s *Store) RaiseEpochs(ctx context.Context, since, known *metadata.Image, by int32) error {
	return s.db.Change(ctx, db.BrokerOp("raise epochs"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := lockAll(ctx, tx); err != nil {
			return false, err
		}
		partitions, err := image.LockPartitions(ctx, tx, ``)
		if err != nil {
			return false, err
		}

		if err := s.transactions.Snapshot().Replay(ctx, tx, time.Time{}); err != nil {
			return false, err
		}
		if _, err := tx.Exec(ctx, txn.DropDecidedOffsets, txn.WithoutDecision); err != nil {
			return false, err
		}

		// All epochs are raised together, so one shard shows how much others have done.
		shards, err := image.ReadShards(ctx, tx)
		if err != nil {
			return false, err
		}
		missing := by - (shards[0].Epoch - since.GroupShards[0].Epoch)
		if replayed, err := s.shares.Replay(ctx, tx, missing <= 0); err != nil || missing <= 0 {
			return replayed, err
		}

		var forgotten []*metadata.Partition
		for _, p := range partitions {
			if was := metadata.Recalled(p, known.Partition(p.TopicPartition)); was != p {
				forgotten = append(forgotten, was)
			}
		}
		if err := image.SavePartitions(ctx, tx, forgotten); err != nil {
			return false, err
		}
		if err := cluster.ClearFinalOffsets(ctx, tx, forgotten); err != nil {
			return false, err
		}

		if _, err := cluster.RecoverLevel(ctx, tx, known); err != nil {
			return false, err
		}
		if err := cluster.RecoverNodeIDs(ctx, tx, known); err != nil {
			return false, err
		}
		if err := raiseAll(ctx, tx, 0, missing); err != nil {
			return false, err
		}
		_, err = tx.Exec(ctx, `UPDATE meta_version SET v = v + $1`, missing)
		return true, err
	})
}

// lockAll locks the controller's role, topics with those that can be restored, partitions and
// coordinator shards, in the order of locks.
func lockAll(ctx context.Context, tx pgx.Tx) error {
	for _, lock := range []string{
		`SELECT FROM controller_epoch FOR UPDATE`,
		`SELECT FROM controller_lease FOR UPDATE`,
		`SELECT FROM kept_topic ORDER BY topic_id FOR UPDATE`,
		`SELECT FROM topic ORDER BY topic_id FOR UPDATE`,
		`SELECT FROM partition ORDER BY topic_id, partition FOR UPDATE`,
		`SELECT FROM coordinator_shard ORDER BY kind, shard FOR UPDATE`,
	} {
		if _, err := tx.Exec(ctx, lock); err != nil {
			return err
		}
	}
	return nil
}

// raiseAll raises the epochs that lost commits may have given out already: to floor at least, and
// then by by; numbers near their end by half of what is left. The controller is elected anew.
func raiseAll(ctx context.Context, tx pgx.Tx, floor, by int32) error {
	const raised = `greatest(%[1]s, $1) + least($2, (2147483647 - greatest(%[1]s, $1)) / 2)`
	for _, sql := range []string{
		`UPDATE controller_epoch SET epoch = greatest(epoch, $1) + $2, broker_id = -1`,
		`UPDATE controller_lease SET epoch = greatest(epoch, $1) + $2, expires_at = '-infinity', absences = NULL`,
		`UPDATE partition SET leader_epoch = ` + fmt.Sprintf(raised, "leader_epoch") + `, partition_epoch = ` +
			fmt.Sprintf(raised, "partition_epoch"),
		`UPDATE coordinator_shard SET epoch = ` + fmt.Sprintf(raised, "epoch"),
	} {
		if _, err := tx.Exec(ctx, sql, floor, by); err != nil {
			return err
		}
	}

	if err := cluster.RemoveBucketAfterFailover(ctx, tx, nil); err != nil {
		return err
	}
	if err := cluster.SkipNodeIDs(ctx, tx); err != nil {
		return err
	}

	// Producer ids go by a clock, which may be behind that of the server that is gone: by an hour
	// at most, in microseconds.
	_, err := tx.Exec(ctx, `UPDATE producer_id_block
		SET next = greatest(next, extract(epoch FROM clock_timestamp())::bigint * 1000000) + 3600000000`)
	return err
}
