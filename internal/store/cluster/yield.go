package cluster

import (
	"context"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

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
		b.InShutdown = true // as in YieldDir
		return metadata.WithoutBroker(p, self, brokers, minISR, false)
	})
}

// YieldDir has others in sync lead what broker self leads in its log directory dir, which does not
// answer, and takes self out of those ISRs. Self keeps the partitions for which nobody else is in
// sync. Those that it follows there are left to their leaders. The directory stays registered. It
// fails with STALE_BROKER_EPOCH if another process has taken over.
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

		partitions, err := image.LockPartitions(ctx, tx, `WHERE leader = $1`, self)
		if err != nil {
			return false, err
		}

		// A replica without a known directory may be in this one, too.
		partitions = slices.DeleteFunc(partitions, func(p *metadata.Partition) bool {
			at := p.Dirs[slices.Index(p.Replicas, self)]
			return at != dir && at != uuid.Nil || len(p.ISR) == 1
		})
		b.InShutdown = true // as far as this transaction is concerned: then others get what they can have, and no more
		return len(partitions) > 0, TakeAway(ctx, s.db, tx, partitions, self, brokers, CleanEnd)
	})
}
