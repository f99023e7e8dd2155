package cluster

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"varve/internal/cluster/unwritable"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// YieldPartition has another broker in sync lead tp, whose log broker self cannot use, and takes
// self out of the ISR. Nothing changes if nobody else can lead, or unless self leads in
// leaderEpoch.
func (s *Store) YieldPartition(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32) error {
	return s.changeOne(ctx, "yield a partition", tp, self, anyProcess, func(p *metadata.Partition,
		brokers map[metadata.BrokerID]*metadata.Broker, minISR int) *metadata.Partition {
		b := brokers[self]
		if b == nil || p.Leader != self || p.LeaderEpoch != leaderEpoch {
			return p
		}
		b.InShutdown = true // for this transaction: others get what they can have, and no more
		return metadata.WithoutBroker(p, self, brokers, minISR, false)
	})
}

// YieldDir has others in sync lead what broker self leads in its log directory dir, which cannot be
// written, and takes its replicas there out of the ISRs. Self keeps the partitions for which nobody
// else is in sync and can write. The directory stays registered. It fails with STALE_BROKER_EPOCH if
// another process has taken over.
func (s *Store) YieldDir(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	dir metadata.DirID) error {
	return s.db.Change(ctx, db.BrokerOp("yield a log directory"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		b := brokers[self]
		if b == nil || b.Epoch != epoch {
			return false, staleIfNone(pgx.ErrNoRows, self, epoch)
		}

		set, err := readUnwritable(ctx, tx)
		if err != nil {
			return false, err
		}
		partitions, err := image.LockPartitions(ctx, tx, `WHERE replicas @> ARRAY[$1::int]`, self)
		if err != nil {
			return false, err
		}
		partitions = slices.DeleteFunc(partitions, func(p *metadata.Partition) bool {
			return !set.CanYield(p, self, dir, brokers)
		})
		minISR, err := minISR(ctx, s.db, tx, partitions)
		if err != nil {
			return false, err
		}
		for i, p := range partitions {
			partitions[i] = set.Yield(p, self, brokers, minISR(p.TopicID))
		}
		return len(partitions) > 0, image.SavePartitions(ctx, tx, partitions)
	})
}

// SetUnwritable replaces what broker self reports of its disks and the bucket. It fails as YieldDir does.
func (s *Store) SetUnwritable(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	own unwritable.Set) error {
	op := db.BrokerOp("report log directories")
	return s.db.Change(ctx, op, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		err := tx.QueryRow(ctx, `SELECT FROM broker WHERE broker_id = $1 AND epoch = $2 FOR UPDATE`, self, epoch).Scan()
		if err != nil {
			return false, staleIfNone(err, self, epoch)
		}
		return true, saveUnwritable(ctx, tx, self, own)
	})
}

func readUnwritable(ctx context.Context, tx pgx.Tx) (set unwritable.Set, err error) {
	err = tx.QueryRow(ctx, `SELECT coalesce(jsonb_object_agg(name, value), '{}') FROM broker_config
		WHERE broker_id = $1`, unwritable.StoreID).Scan(&set)
	return set, err
}

func saveUnwritable(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, own unwritable.Set) error {
	var b pgx.Batch
	b.Queue(`DELETE FROM broker_config WHERE broker_id = $1 AND split_part(name, '/', 1) = $2::int::text`,
		unwritable.StoreID, id)
	for name, value := range own {
		b.Queue(`INSERT INTO broker_config (broker_id, name, value) VALUES ($1, $2, $3)`,
			unwritable.StoreID, name, value)
	}
	return tx.SendBatch(ctx, &b).Close()
}
