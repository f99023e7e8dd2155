package manifest

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/deletions"
	"varve/internal/store/image"
	"varve/metadata"
)

// Expire records what retention removes from partitions that self leads: it raises their log
// starts, and dooms the live segments that are named. Ids that are not live are left as they are.
//
// It does all of that in one transaction, so that the brokers load one image, or nothing. It fails
// with FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION if self does not lead one of the
// partitions in the given epoch. It fails with INVALID_REQUEST if a segment reaches beyond the log
// start then in force: nothing readable is doomed.
//
// Elections of these partitions wait meanwhile, so a caller names some hundred segments at most.
func (s *Store) Expire(ctx context.Context, self metadata.BrokerID, expiries ...metadata.Expiry) error {
	edits := make([]metadata.SegmentEdit, len(expiries))
	for i, e := range expiries {
		edits[i] = metadata.SegmentEdit{Partition: e.TopicPartition, Cause: metadata.CauseRetention, Reason: e.Reason,
			Fence: metadata.Fence{Leader: self, Epoch: e.LeaderEpoch}, LogStart: e.LogStart, Remove: e.Doom,
			NeedsEntry: e.NeedsEntry}
	}

	return s.db.Change(ctx, db.TieringOp("apply retention"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		raised, err := ApplyEdits(ctx, s.db, tx, edits...)
		if err == nil && slices.ContainsFunc(expiries, func(e metadata.Expiry) bool { return e.NeedsEntry }) {
			err = deletions.Prune(ctx, s.db, tx)
		}
		return raised, err
	})
}

// lockExpiring is cluster.LockLed for the partitions of all edits, whose log starts may rise.
func lockExpiring(ctx context.Context, tx pgx.Tx, edits []metadata.SegmentEdit) error {
	keys := make([]metadata.TopicPartition, len(edits))
	for i, e := range edits {
		keys[i] = e.Partition
	}
	locked, err := image.LockSome(ctx, tx, keys)
	if err != nil {
		return err
	}

	byKey := make(map[metadata.TopicPartition]*metadata.Partition, len(locked))
	for _, p := range locked {
		byKey[p.TopicPartition] = p
	}
	for _, e := range edits {
		p := byKey[e.Partition]
		if p == nil {
			return kafkaerr.New(kerr.UnknownTopicOrPartition, "%s", e.Partition)
		}
		if p.Leader != e.Fence.Leader || p.LeaderEpoch != e.Fence.Epoch {
			return cluster.LedByOther(e.Partition, p.Leader, p.LeaderEpoch, e.Fence.Leader, e.Fence.Epoch)
		}
	}
	return nil
}
