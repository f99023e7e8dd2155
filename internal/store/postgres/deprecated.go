package postgres

import (
	"context"

	"github.com/google/uuid"

	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// SegmentTotal sums the live segments of one partition.
//
// Deprecated: Use [metadata.SegmentTotal].
type SegmentTotal = metadata.SegmentTotal

// DoomSegments raises the log start of tp to newStart, and marks the live segments ids for
// deletion.
//
// Deprecated: Use [Store.Expire].
func (s *Store) DoomSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, newStart int64, ids []uuid.UUID, reason string) error {
	return s.Expire(ctx, self, metadata.Expiry{TopicPartition: tp, LeaderEpoch: leaderEpoch, LogStart: newStart,
		Doom: ids, Reason: reason})
}

// HasHistory reports whether the cluster has live segments in a bucket.
//
// Deprecated: Use [Store.DoWithoutBucket] to learn whether a broker may run without a bucket.
func (s *Store) HasHistory(ctx context.Context) (has bool, err error) {
	err = s.db.Query(ctx, db.BrokerOp("look for history"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT `+manifest.HasHistory).Scan(&has)
	})
	return has, err
}
