package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// RenewLeaderEpoch begins the next leader epoch with the same leader, which then forgets how far
// its followers were. It fails with FENCED_LEADER_EPOCH unless leader leads in leaderEpoch, or with
// UNKNOWN_TOPIC_OR_PARTITION.
func (s *Store) RenewLeaderEpoch(ctx context.Context, tp metadata.TopicPartition, leader metadata.BrokerID,
	leaderEpoch int32) error {
	return s.db.Change(ctx, db.BrokerOp("renew leader epoch"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := LockLed(ctx, tx, tp, leader, leaderEpoch, `FOR UPDATE`); err != nil {
			return false, err
		}
		_, err := tx.Exec(ctx, `UPDATE partition SET leader_epoch = leader_epoch + 1,
			partition_epoch = partition_epoch + 1 WHERE topic_id = $1 AND partition = $2`, tp.TopicID, tp.Partition)
		return true, err
	})
}

// BeginRebuild is for a leader whose log ends below the compacted offset. It leads on in a new epoch, and rebuilds its
// log as after an unclean election. Nothing changes while another replica is in sync or eligible. It fails with
// FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION.
func (s *Store) BeginRebuild(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32) error {
	return s.db.Change(ctx, db.BrokerOp("begin a rebuild"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := LockLed(ctx, tx, tp, self, leaderEpoch, `FOR UPDATE`); err != nil {
			return false, err
		}
		tag, err := tx.Exec(ctx, `UPDATE partition SET leader_epoch = leader_epoch + 1,
				partition_epoch = partition_epoch + 1, recovery = $4, last_known_elr = '{}'
			WHERE topic_id = $1 AND partition = $2 AND isr || elr <@ ARRAY[$3::int]`, tp.TopicID, tp.Partition, self,
			metadata.Recovering)
		return tag.RowsAffected() > 0, err
	})
}
