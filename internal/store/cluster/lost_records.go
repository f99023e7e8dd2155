package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/losses"
	"varve/internal/store/txn"
	"varve/metadata"
)

// RecordRebuildLoss is for the leader of a rebuilt log that ends at offset end, and may have had later records. It has
// to come before that log takes a record or a marker. One SQL transaction stores the loss, aborts the transactions that
// may have written to tp, and sets the Outcome of open, which are those that are open in the log (txn.DecideOpen).
//
// It does nothing for the first log of a fork or an import, which has lost nothing, or of a restore, which has fenced
// all producers. Repeating it is harmless. It fails with FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION.
func (s *Store) RecordRebuildLoss(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, end int64, open []metadata.CutTransaction) error {
	find := func(ctx context.Context, tx pgx.Tx) (*losses.Loss, error) {
		locked, err := image.LockSome(ctx, tx, []metadata.TopicPartition{tp})
		if err != nil || locked[0].Recovery != metadata.Recovering {
			return nil, err
		}
		if isPlanned, err := losses.IsPlanned(ctx, tx, locked[0]); err != nil || isPlanned {
			return nil, err
		}

		final, _, err := finalOffset(ctx, tx, tp)
		return &losses.Loss{TopicID: tp.TopicID, Partition: tp.Partition, LeaderEpoch: leaderEpoch, First: end,
			End: final, Cause: losses.UncleanElection}, err
	}
	return s.recordLostEnd(ctx, tp, self, leaderEpoch, open, find)
}

// RecordShortLog is RecordRebuildLoss for a log that is about to be led and ends at offset end, although its high
// watermark had reached a later one.
func (s *Store) RecordShortLog(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, end, highWatermark int64, open []metadata.CutTransaction) error {
	return s.recordLostEnd(ctx, tp, self, leaderEpoch, open, func(context.Context, pgx.Tx) (*losses.Loss, error) {
		return &losses.Loss{TopicID: tp.TopicID, Partition: tp.Partition, LeaderEpoch: leaderEpoch, First: end,
			End: &highWatermark, Cause: losses.ShortLog}, nil
	})
}

// recordLostEnd records the loss that find returns while tp is locked, if any.
func (s *Store) recordLostEnd(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, open []metadata.CutTransaction, find func(context.Context, pgx.Tx) (*losses.Loss, error)) error {
	var affected txn.Affected
	err := s.db.Change(ctx, db.BrokerOp("record a loss"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := LockLed(ctx, tx, tp, self, leaderEpoch, `FOR UPDATE`); err != nil {
			return false, err
		}
		loss, err := find(ctx, tx)
		if err != nil || loss == nil {
			return false, err
		}

		if affected, err = txn.AbortAfterLoss(ctx, tx, tp); err != nil {
			return false, err
		}
		if err := txn.DecideOpen(ctx, tx, open); err != nil {
			return false, err
		}
		_, err = losses.Record(ctx, tx, withUncommitted(*loss, open)...)
		return true, err
	})
	if err != nil {
		return err
	}
	affected.Log(s.db.Logger)
	return nil
}

// withUncommitted extends the loss of a log's end back to the first open transaction that is not known to be committed.
// Consumers will not get its records, although its producer may have committed it.
func withUncommitted(loss losses.Loss, open []metadata.CutTransaction) []losses.Loss {
	extended := loss
	extended.End = nil
	for _, t := range open {
		if t.Outcome != metadata.Committed {
			extended.First = min(extended.First, t.First)
		}
	}

	switch {
	case extended.First == loss.First:
		return []losses.Loss{loss}
	case loss.End == nil:
		return []losses.Loss{extended}
	}
	return []losses.Loss{extended, loss} // only the second one is certain
}
