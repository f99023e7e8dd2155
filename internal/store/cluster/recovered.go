package cluster

import (
	"context"
	"math"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/rebuilt"
	"varve/internal/store/db"
	"varve/internal/store/groups"
	"varve/internal/store/image"
	"varve/internal/store/losses"
	"varve/internal/store/schema"
	"varve/metadata"
)

// SetRecovered ends the rebuilding after an unclean election, see metadata.Rebuilt. It fails with
// FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION.
func (s *Store) SetRecovered(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32) error {
	return s.SetRecoveredAt(ctx, tp, self, leaderEpoch, math.MaxInt64)
}

// SetRecoveredAt is SetRecovered for a log that goes on from offset end. Groups that had read more go
// on from there, too. Otherwise they would skip the new records that get these offsets. The possible loss
// is stored in the same transaction, unless RecordRebuildLoss has stored it.
func (s *Store) SetRecoveredAt(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, end int64) error {
	log := rebuilt.Log{TopicPartition: tp, LeaderEpoch: leaderEpoch, End: end}
	refusals, err := s.SetAllRecovered(ctx, self, []rebuilt.Log{log})
	if err != nil {
		return err
	}
	return refusals[0]
}

// SetAllRecovered is SetRecoveredAt for many logs, in one transaction. Index i of the result belongs to logs[i].
func (s *Store) SetAllRecovered(ctx context.Context, self metadata.BrokerID, logs []rebuilt.Log) (refusals []error,
	err error) {
	tps := make([]metadata.TopicPartition, len(logs))
	for i, l := range logs {
		tps[i] = l.TopicPartition
	}

	var back []groups.SetBack
	err = s.db.Change(ctx, db.BrokerOp("set recovered"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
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

		var led []recoveredLog
		led, refusals = ledLogs(logs, locked, self)
		back, err = recordLosses(ctx, tx, self, led)
		if err != nil {
			return false, err
		}

		var next []*metadata.Partition
		for _, l := range led {
			next = append(next, metadata.Rebuilt(l.Partition, brokers, minISR(l.TopicID)))
		}
		return len(next) > 0, image.SavePartitions(ctx, tx, next)
	})
	if err != nil {
		return nil, err
	}

	for _, b := range back {
		s.db.Logger.Warn("a group had read records that are lost, and goes on from the end of the log",
			"group", b.Group, "topic", b.Topic, "partition", b.Partition, "first_offset", b.To, "end_offset", b.From)
	}
	return refusals, nil
}

// A recoveredLog is a locked partition whose log goes on from offset end.
type recoveredLog struct {
	*metadata.Partition
	end int64
}

// ledLogs returns those of logs that self leads, and for each of logs why it does not.
func ledLogs(logs []rebuilt.Log, locked []*metadata.Partition, self metadata.BrokerID) (led []recoveredLog,
	refusals []error) {
	partitions := map[metadata.TopicPartition]*metadata.Partition{}
	for _, p := range locked {
		partitions[p.TopicPartition] = p
	}

	refusals = make([]error, len(logs))
	for i, l := range logs {
		switch p := partitions[l.TopicPartition]; {
		case p == nil:
			refusals[i] = kafkaerr.New(kerr.UnknownTopicOrPartition, "%s", l.TopicPartition)
		case p.Leader != self || p.LeaderEpoch != l.LeaderEpoch:
			refusals[i] = LedByOther(l.TopicPartition, p.Leader, p.LeaderEpoch, self, l.LeaderEpoch)
		default:
			led = append(led, recoveredLog{p, l.End})
		}
	}
	return led, refusals
}

// recordLosses stores what the logs lack or may lack, and sets back the groups that are beyond their ends.
func recordLosses(ctx context.Context, tx pgx.Tx, self metadata.BrokerID, logs []recoveredLog) ([]groups.SetBack,
	error) {
	finals, err := finalOffsets(ctx, tx, self)
	if err != nil {
		return nil, err
	}

	var rewound, whole []recoveredLog
	for _, l := range logs {
		// After an attempt whose response was lost, the log may have grown.
		if l.Recovery != metadata.Recovering || l.end == math.MaxInt64 {
			continue
		}
		rewound = append(rewound, l)

		final, isFinal := finals[l.TopicPartition]
		switch {
		case !isFinal:
			err = losses.RecordRebuild(ctx, tx, l.Partition, l.end, nil)
		case l.end < final:
			err = losses.RecordRebuild(ctx, tx, l.Partition, l.end, &final)
		default:
			whole = append(whole, l)
		}
		if err != nil {
			return nil, err
		}
	}

	back, err := rewind(ctx, tx, rewound)
	if err != nil {
		return nil, err
	}
	return back, recordReadBeyond(ctx, tx, whole, back)
}

// rewind is groups.Rewind for logs.
func rewind(ctx context.Context, tx pgx.Tx, logs []recoveredLog) ([]groups.SetBack, error) {
	if len(logs) == 0 {
		return nil, nil
	}

	var partitions []*metadata.Partition
	var ends []int64
	for _, l := range logs {
		partitions = append(partitions, l.Partition)
		ends = append(ends, l.end)
	}
	topics, indexes := keysOf(partitions)
	return groups.Rewind(ctx, tx, `SELECT * FROM unnest($1::uuid[], $2::int[], $3::bigint[])`, topics, indexes, ends)
}

// recordReadBeyond stores a possible loss for each of whole in which a group was set back. These logs reach their final
// offsets, but after a crash those do not show the loss of the very last tail objects. The partitions go on all the
// same, because a client may commit any offset.
func recordReadBeyond(ctx context.Context, tx pgx.Tx, whole []recoveredLog, back []groups.SetBack) error {
	if len(back) == 0 {
		return nil
	}
	ids, err := topicIDs(ctx, tx, back)
	if err != nil {
		return err
	}
	isSetBack := map[metadata.TopicPartition]bool{}
	for _, b := range back {
		isSetBack[metadata.TopicPartition{TopicID: ids[b.Topic], Partition: b.Partition}] = true
	}

	var possible []losses.Loss
	for _, l := range whole {
		if isSetBack[l.TopicPartition] {
			possible = append(possible, losses.Loss{TopicID: l.TopicID, Partition: l.TopicPartition.Partition,
				LeaderEpoch: l.LeaderEpoch, First: l.end, Cause: losses.ReadBeyondEnd})
		}
	}
	_, err = losses.Record(ctx, tx, possible...)
	return err
}

// topicIDs returns the ids of the topics of back, by the names that it shows.
func topicIDs(ctx context.Context, tx pgx.Tx, back []groups.SetBack) (map[string]metadata.TopicID, error) {
	names := make([]string, len(back))
	for i, b := range back {
		names[i] = b.Topic
	}
	rows, err := tx.Query(ctx, `SELECT `+schema.ShownName+`, topic_id FROM topic AS t
		WHERE `+schema.ShownName+` = ANY ($1)`, names)
	if err != nil {
		return nil, err
	}

	ids := map[string]metadata.TopicID{}
	var name string
	var id metadata.TopicID
	_, err = pgx.ForEachRow(rows, []any{&name, &id}, func() error {
		ids[name] = id
		return nil
	})
	return ids, err
}
