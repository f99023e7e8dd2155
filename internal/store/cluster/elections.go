package cluster

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cluster/unwritable"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/deletions"
	"varve/internal/store/image"
	"varve/metadata"
)

// ElectLeaders elects leaders on request. Index i of the result belongs to tps[i]. tps nil means
// every partition, in the order of topic id and partition.
//
// The errors of one partition are: UNKNOWN_TOPIC_OR_PARTITION; ELECTION_NOT_NEEDED if the preferred
// leader leads, or for an unclean election if there is a leader; PREFERRED_LEADER_NOT_AVAILABLE or
// ELIGIBLE_LEADERS_NOT_AVAILABLE if nobody can be elected; and INVALID_REQUEST for an unknown kind.
func (s *Store) ElectLeaders(ctx context.Context, kind metadata.ElectionType, tps []metadata.TopicPartition) ([]error,
	error) {
	var out []error
	err := s.db.Change(ctx, db.AdminOp("elect leaders"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// The shared locks keep fencings out until the new leaders are written.
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		locked, err := image.LockSome(ctx, tx, tps)
		if err != nil {
			return false, err
		}
		minISR, err := minISR(ctx, s.db, tx, locked)
		if err != nil {
			return false, err
		}
		set, err := readUnwritable(ctx, tx)
		if err != nil {
			return false, err
		}

		current := map[metadata.TopicPartition]*metadata.Partition{}
		keys := tps
		for _, p := range locked {
			current[p.TopicPartition] = p
			if tps == nil {
				keys = append(keys, p.TopicPartition)
			}
		}

		// A partition may be named twice. Its second election starts from the outcome of the first.
		out = make([]error, len(keys))
		var changed []*metadata.Partition
		for i, tp := range keys {
			next, err := electOnRequest(current[tp], kind, brokers, set, minISR(tp.TopicID), i)
			out[i] = err
			if err == nil {
				changed = append(changed, next)
				current[tp] = next
			}
		}
		return len(changed) > 0, image.SavePartitions(ctx, tx, changed)
	})
	return out, err
}

// electOnRequest decides one item of ElectLeaders, and returns the partition with its new leader. p
// is nil if there is no such partition.
func electOnRequest(p *metadata.Partition, kind metadata.ElectionType, brokers map[metadata.BrokerID]*metadata.Broker,
	set unwritable.Set, minISR, turn int) (*metadata.Partition, error) {
	if p == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	switch kind {
	case metadata.ElectPreferred:
		return electPreferred(p, brokers, set, minISR)
	case metadata.ElectUnclean:
		return electUnclean(p, brokers, set, minISR, turn)
	}
	return nil, kafkaerr.New(kerr.InvalidRequest, "election type %d", kind)
}

// electPreferred gives p to its first replica, and to no other.
func electPreferred(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker, set unwritable.Set,
	minISR int) (*metadata.Partition, error) {
	preferred := p.Replicas[0]
	if p.Leader == preferred {
		return nil, kerr.ElectionNotNeeded
	}
	if p.BucketInSync && set.Bucket(brokers[preferred]) == unwritable.NoBucket {
		return nil, kafkaerr.New(kerr.PreferredLeaderNotAvailable, "broker %d cannot write to the bucket", preferred)
	}

	next := metadata.Elect(p, brokers, metadata.PreferFirst, false, minISR)
	if next.Leader != preferred {
		return nil, kafkaerr.New(kerr.PreferredLeaderNotAvailable, "broker %d", preferred)
	}
	return next, nil
}

// electUnclean gives p, which must have no leader, to any replica that lives, or else to another
// broker that can write.
func electUnclean(p *metadata.Partition, brokers map[metadata.BrokerID]*metadata.Broker, set unwritable.Set,
	minISR, turn int) (*metadata.Partition, error) {
	if p.Leader != metadata.NoBroker {
		return nil, kerr.ElectionNotNeeded
	}

	next := set.ElectUnclean(p, brokers, minISR, turn)
	if next.Leader == metadata.NoBroker {
		return nil, kafkaerr.New(kerr.EligibleLeadersNotAvailable,
			"none of brokers %v is live, and no other broker can take their place", p.Replicas)
	}
	return next, nil
}

// LockLed locks the partition, FOR UPDATE or FOR SHARE, for its leader. It fails with
// FENCED_LEADER_EPOCH unless self leads it in leaderEpoch, and with UNKNOWN_TOPIC_OR_PARTITION if
// there is none. This is the fence of all that leaders write.
func LockLed(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
	locking string) error {
	var leader metadata.BrokerID
	var epoch int32
	err := tx.QueryRow(ctx,
		`SELECT leader, leader_epoch FROM partition WHERE topic_id = $1 AND partition = $2 `+locking,
		tp.TopicID, tp.Partition).Scan(&leader, &epoch)
	if errors.Is(err, pgx.ErrNoRows) {
		return kafkaerr.New(kerr.UnknownTopicOrPartition, "%s", tp)
	}
	if err == nil && (leader != self || epoch != leaderEpoch) {
		return LedByOther(tp, leader, epoch, self, leaderEpoch)
	}
	return err
}

// LedByOther is the answer to self, which believes that it leads tp in leaderEpoch.
func LedByOther(tp metadata.TopicPartition, leader metadata.BrokerID, epoch int32, self metadata.BrokerID,
	leaderEpoch int32) error {
	return kafkaerr.New(kerr.FencedLeaderEpoch, "%s is led by broker %d in epoch %d, not by %d in %d", tp, leader,
		epoch, self, leaderEpoch)
}

// RaiseLeaderEpoch begins a leader epoch above known with the same leader. The leader's log has
// records of epoch known, which the database does not know: it was put back to an earlier time. It
// fails with FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION.
func (s *Store) RaiseLeaderEpoch(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch,
	known int32) error {
	return s.db.Change(ctx, db.BrokerOp("raise leader epoch"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := LockLed(ctx, tx, tp, self, leaderEpoch, `FOR UPDATE`); err != nil {
			return false, err
		}

		// The epoch cannot overflow: near its end it rises by half of what is left.
		_, err := tx.Exec(ctx,
			`UPDATE partition SET leader_epoch = $3::int + least($4, (2147483647 - $3::int) / 2),
				partition_epoch = partition_epoch + 1
			WHERE topic_id = $1 AND partition = $2`, tp.TopicID, tp.Partition, known, metadata.EpochGap)
		return true, err
	})
}

// RaiseLogStart persists a higher log start offset and returns the one in force, which never falls.
// The deletion log gets the cause that ctx has (blame.WithCause). It fails with FENCED_LEADER_EPOCH or
// UNKNOWN_TOPIC_OR_PARTITION.
func (s *Store) RaiseLogStart(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, offset int64) (int64, error) {
	var start int64
	err := s.db.Change(ctx, db.BrokerOp("raise log start"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := LockLed(ctx, tx, tp, self, leaderEpoch, `FOR UPDATE`); err != nil {
			return false, err
		}

		changed, err := s.raiseLogStart(ctx, tx, tp, offset)
		if err != nil {
			return false, err
		}
		return changed, tx.QueryRow(ctx,
			`SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2`, tp.TopicID,
			tp.Partition).Scan(&start)
	})
	return start, err
}

// RaiseStart raises the log start of a partition to $3, unless it is there.
const RaiseStart = `UPDATE partition SET log_start_offset = $3
	WHERE topic_id = $1 AND partition = $2 AND log_start_offset < $3`

// raiseLogStart raises the log start of a locked partition and reports whether it was lower.
func (s *Store) raiseLogStart(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition, offset int64) (bool, error) {
	if err := deletions.RecordRemoval(ctx, s.db, tx, tp, offset); err != nil {
		return false, err
	}
	tag, err := tx.Exec(ctx, RaiseStart, tp.TopicID, tp.Partition, offset)
	return tag.RowsAffected() > 0, err
}
