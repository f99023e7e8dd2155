package postgres

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// AlterISR makes the in-sync sets of partitions what their leader, broker self, has seen. Index i
// of the result belongs to changes[i]; metadata.AlterISR has the errors of one. All that can be
// changed is changed in one transaction.
//
// A set that completes a reassignment completes it. The outcome then lacks the replicas that left,
// is in a new leader epoch, and may have another leader.
//
// It fails with STALE_BROKER_EPOCH if self is no longer registered with this epoch. Nothing has
// changed then.
func (s *Store) AlterISR(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	changes []metadata.ISRChange) ([]metadata.ISROutcome, error) {
	var out []metadata.ISROutcome
	err := s.change(ctx, brokerOp("alter in-sync sets"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// Shared locks on the brokers keep a fencing out, which would otherwise miss the sets that
		// are written here.
		brokers, err := readBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		if b := brokers[self]; b == nil || b.Epoch != epoch {
			return false, staleIfNone(pgx.ErrNoRows, self, epoch)
		}

		keys := make([]metadata.TopicPartition, len(changes))
		for i, c := range changes {
			keys[i] = c.TopicPartition
		}
		locked, err := lockSome(ctx, tx, keys)
		if err != nil {
			return false, err
		}
		minISR, err := s.minISR(ctx, tx, locked)
		if err != nil {
			return false, err
		}

		outcomes, changed := alterISRs(locked, changes, self, brokers, minISR)
		out = outcomes
		return len(changed) > 0, savePartitions(ctx, tx, slices.Collect(maps.Values(changed)))
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// alterISRs decides changes one after another and returns their outcomes and the partitions that
// are different now.
func alterISRs(locked []*metadata.Partition, changes []metadata.ISRChange, self metadata.BrokerID,
	brokers map[metadata.BrokerID]*metadata.Broker, minISR func(metadata.TopicID) int) ([]metadata.ISROutcome,
	map[metadata.TopicPartition]*metadata.Partition) {
	byKey := map[metadata.TopicPartition]*metadata.Partition{}
	for _, p := range locked {
		byKey[p.TopicPartition] = p
	}

	out := make([]metadata.ISROutcome, len(changes))
	changed := map[metadata.TopicPartition]*metadata.Partition{}
	for i, c := range changes {
		p := byKey[c.TopicPartition]
		next, err := metadata.AlterISR(p, c, self, brokers, minISR(c.TopicID))
		if err == nil && next != p {
			next = metadata.FinishReassignment(p, next, brokers, minISR(c.TopicID))
		}
		out[i] = metadata.ISROutcome{Partition: next, Err: err}
		if err == nil && next != p {
			// The same partition may be asked for twice.
			byKey[c.TopicPartition] = next
			changed[c.TopicPartition] = next
		}
	}
	return out, changed
}

const minISRSetting = "min.insync.replicas"

// minISR returns a function that tells min.insync.replicas of the topics that partitions belong to.
func (s *Store) minISR(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) (func(metadata.TopicID) int,
	error) {
	overrides, err := topicOverrides(ctx, tx, minISRSetting, partitions)
	return oncePerTopic(func(id metadata.TopicID) int { return s.cfg.MinISR(overrides[id]) }), err
}

// oncePerTopic remembers what f returned: a topic may have thousands of partitions.
func oncePerTopic[T any](f func(metadata.TopicID) T) func(metadata.TopicID) T {
	known := map[metadata.TopicID]T{}
	return func(id metadata.TopicID) T {
		v, ok := known[id]
		if !ok {
			v = f(id)
			known[id] = v
		}
		return v
	}
}

// topicOverrides reads one setting of the topics of partitions, where it is set.
func topicOverrides(ctx context.Context, tx pgx.Tx, setting string,
	partitions []*metadata.Partition) (map[metadata.TopicID]map[string]string, error) {
	seen := map[metadata.TopicID]bool{}
	var topics []metadata.TopicID
	for _, p := range partitions {
		if !seen[p.TopicID] {
			seen[p.TopicID] = true
			topics = append(topics, p.TopicID)
		}
	}

	rows, err := tx.Query(ctx, selectTopicConfigs+`WHERE name = $1 AND topic_id = ANY ($2::uuid[])`, setting, topics)
	if err != nil {
		return nil, err
	}
	overrides := map[metadata.TopicID]map[string]string{}
	return overrides, scanConfigs(rows, overrides)
}

// minISROverride is Config.MinISR when there is none: what the topic says, or 1.
func minISROverride(overrides map[string]string) int {
	n, err := strconv.Atoi(overrides[minISRSetting])
	if err != nil {
		return 1
	}
	return n
}

// clearELR empties the sets of eligible replicas, which go by the old min.insync.replicas: in the
// topic that configs belongs to, or everywhere.
func clearELR(ctx context.Context, tx pgx.Tx, configs configTable) error {
	where := `WHERE elr <> '{}' OR last_known_elr <> '{}'`
	args := []any(nil)
	if configs.table == "topic_config" {
		where = `WHERE topic_id = $1 AND (elr <> '{}' OR last_known_elr <> '{}')`
		args = []any{configs.key}
	}

	locked, err := lockPartitions(ctx, tx, where, args...)
	if err != nil {
		return err
	}

	for i, p := range locked {
		locked[i] = metadata.WithoutELR(p)
	}
	return savePartitions(ctx, tx, locked)
}
