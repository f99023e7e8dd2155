package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/config"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// TakeOver elects leaders that go on from the bucket, for those of offline that still have no leader, and that the
// bucket has whole. Unless the store can fence, that takes a final offset: a leader that has not stopped may still
// acknowledge. The topic derived needs neither, because Postgres has its content. It returns how many it has elected.
//
// offline may also have partitions whose leader cannot write (unwritable.Set.CanYieldToBucket). If that still holds,
// they get a new leader under the same conditions: an in-sync replica if one can write.
func (s *Store) TakeOver(ctx context.Context, offline []*metadata.Partition, derived metadata.TopicID,
	canFence bool) (int, error) {
	leaders := []metadata.BrokerID{metadata.NoBroker}
	for _, p := range offline {
		if !slices.Contains(leaders, p.Leader) {
			leaders = append(leaders, p.Leader)
		}
	}

	var handed, elected []*metadata.Partition
	err := s.db.Change(ctx, db.AdminOp("take partitions over"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		topics, indexes := keysOf(offline)
		locked, err := image.LockPartitions(ctx, tx, `WHERE `+inKeys+` AND leader = ANY ($5::int[])
			AND (topic_id = $3 OR CASE WHEN final_offset IS NULL THEN bucket_in_sync AND $4
				ELSE takeover_epoch IS DISTINCT FROM -1 END)`, topics, indexes, derived, canFence, leaders)
		if err != nil {
			return false, err
		}

		var left []*metadata.Partition
		handed, left, err = s.yieldToReplicas(ctx, tx, locked, brokers)
		if err != nil {
			return false, err
		}
		elected, err = electFromBucket(ctx, tx, left, brokers)
		return len(handed)+len(elected) > 0, err
	})
	return len(handed) + len(elected), err
}

// yieldToReplicas gives locked partitions whose leader cannot write to in-sync replicas that can. left are those that
// need a takeover, with the offline ones.
func (s *Store) yieldToReplicas(ctx context.Context, tx pgx.Tx, locked []*metadata.Partition,
	brokers image.BrokersByID) (handed, left []*metadata.Partition, _ error) {
	if !slices.ContainsFunc(locked, func(p *metadata.Partition) bool { return p.Leader != metadata.NoBroker }) {
		return nil, locked, nil
	}
	set, err := readUnwritable(ctx, tx)
	if err != nil {
		return nil, nil, err
	}
	minISR, err := minISR(ctx, s.db, tx, locked)
	if err != nil {
		return nil, nil, err
	}

	for _, p := range locked {
		if p.Leader == metadata.NoBroker {
			left = append(left, p)
			continue
		}
		if !set.CanYieldToBucket(p, brokers) {
			continue
		}
		if next := set.HandOver(p, brokers, minISR(p.TopicID)); next != p {
			handed = append(handed, next)
		} else {
			left = append(left, p)
		}
	}
	return handed, left, image.SavePartitions(ctx, tx, handed)
}

// electFromBucket elects leaders that go on from the bucket, and returns the partitions that have got one. REQUIRES:
// offline and brokers are locked, and the bucket has all of offline whole.
func electFromBucket(ctx context.Context, tx pgx.Tx, offline []*metadata.Partition,
	brokers image.BrokersByID) (elected []*metadata.Partition, _ error) {
	set, err := readUnwritable(ctx, tx)
	if err != nil {
		return nil, err
	}
	overrides, err := topicOverrides(ctx, tx, config.LeaderRack, offline)
	if err != nil {
		return nil, err
	}

	for turn, p := range offline {
		if next := set.TakeOver(p, brokers, overrides[p.TopicID][config.LeaderRack], turn); next != p {
			elected = append(elected, next)
		}
	}
	if err := image.SavePartitions(ctx, tx, elected); err != nil || len(elected) == 0 {
		return nil, err
	}

	// After a crash, the new leader raises the final offset when it has read the tail.
	topics, indexes := keysOf(elected)
	_, err = tx.Exec(ctx, `UPDATE partition SET takeover_epoch = leader_epoch,
		final_offset = coalesce(final_offset, CASE WHEN bucket_in_sync THEN 0 END) WHERE `+inKeys, topics, indexes)
	return elected, err
}

// inKeys selects the partitions of keysOf.
const inKeys = `(topic_id, partition) IN (SELECT * FROM unnest($1::uuid[], $2::int[]))`

// ReachesFinalOffset reports whether the log that self has rebuilt up to end has every acknowledged record.
//
// If a takeover falls short, nobody has agreed to the loss. Then the partition goes offline until an unclean
// election, and the call fails.
func (s *Store) ReachesFinalOffset(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, end int64) (bool, error) {
	var final *int64
	var isTakeover bool
	err := s.db.Query(ctx, db.BrokerOp("read the final offset"), func(ctx context.Context, q db.Querier) (err error) {
		final, isTakeover, err = finalOffset(ctx, q, tp)
		return err
	})
	switch {
	case err != nil || final == nil:
		return false, err
	case end >= *final || !isTakeover:
		return end >= *final, nil
	}

	var topic string
	err = s.db.Change(ctx, db.BrokerOp("give up a takeover"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := LockLed(ctx, tx, tp, self, leaderEpoch, `FOR UPDATE`); err != nil {
			return false, err
		}

		// As in LogLost, no directory has the new id. Otherwise self would be elected again.
		return true, tx.QueryRow(ctx, `UPDATE partition SET takeover_epoch = -1, bucket_in_sync = false, leader = -1,
				leader_epoch = leader_epoch + 1, partition_epoch = partition_epoch + 1,
				dirs[array_position(replicas, leader)] = $3
			WHERE topic_id = $1 AND partition = $2 RETURNING (SELECT name FROM topic WHERE topic_id = $1)`,
			tp.TopicID, tp.Partition, uuid.New()).Scan(&topic)
	})
	if err != nil {
		return false, err
	}
	s.db.Logger.Error("the bucket lacks records that it had stored", "topic", topic,
		"partition", tp.Partition, "first_offset", end, "end_offset", *final,
		"hint", "it stays offline: put the tail objects or the old log back if you can, then elect uncleanly")
	return false, fmt.Errorf("the bucket ends at offset %d, before the final offset %d", end, *final)
}

// finalOffset returns that of tp, or nil. isTakeover says that TakeOver has elected a leader since.
func finalOffset(ctx context.Context, q db.Querier, tp metadata.TopicPartition) (final *int64, isTakeover bool,
	err error) {
	err = q.QueryRow(ctx, `SELECT final_offset, coalesce(takeover_epoch >= 0, false) FROM partition
		WHERE topic_id = $1 AND partition = $2`, tp.TopicID, tp.Partition).Scan(&final, &isTakeover)
	return final, isTakeover, err
}

// TakeoverEpochs returns in which leader epoch completed takeovers have begun. Logs that end in an
// earlier one have no record that the cluster lacks.
func (s *Store) TakeoverEpochs(ctx context.Context) (all map[metadata.TopicPartition]int32, err error) {
	err = s.db.Query(ctx, db.BrokerOp("read takeovers"), func(ctx context.Context, q db.Querier) error {
		all, err = byPartition[int32](ctx, q, `SELECT topic_id, partition, takeover_epoch FROM partition
			WHERE takeover_epoch >= 0 AND recovery = 0
				AND (topic_id, partition) NOT IN (SELECT topic_id, partition FROM partition_loss)
				AND (topic_id, partition) NOT IN (SELECT topic_id, partition FROM damaged_segment
					JOIN remote_segment USING (segment_id))`)
		return err
	})
	return all, err
}

// Takeovers returns the leader epochs of the partitions that leader rebuilds because TakeOver or Resign has elected it.
func (s *Store) Takeovers(ctx context.Context, leader metadata.BrokerID) (all map[metadata.TopicPartition]int32,
	err error) {
	err = s.db.Query(ctx, db.BrokerOp("read running takeovers"), func(ctx context.Context, q db.Querier) error {
		all, err = byPartition[int32](ctx, q, `SELECT topic_id, partition, leader_epoch FROM partition
			WHERE leader = $1 AND takeover_epoch = leader_epoch AND recovery = $2`, leader, metadata.Recovering)
		return err
	})
	return all, err
}
