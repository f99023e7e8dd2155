package cluster

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/image"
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
	err := s.db.Change(ctx, db.BrokerOp("alter in-sync sets"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// Shared locks on the brokers keep a fencing out, which would otherwise miss the sets that
		// are written here.
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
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
		locked, err := image.LockSome(ctx, tx, keys)
		if err != nil {
			return false, err
		}
		minISR, err := minISR(ctx, s.db, tx, locked)
		if err != nil {
			return false, err
		}

		permitted, err := permitChanges(ctx, tx, locked, changes)
		if err != nil {
			return false, err
		}

		outcomes, changed := alterISRs(locked, permitted, self, brokers, minISR)
		out = outcomes
		return len(changed) > 0, image.SavePartitions(ctx, tx, slices.Collect(maps.Values(changed)))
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

// MinISRSetting names the setting for the minimum of in-sync replicas.
const MinISRSetting = "min.insync.replicas"

// minISR returns a function that tells min.insync.replicas of the topics that partitions belong to.
func minISR(ctx context.Context, pg *db.DB, tx pgx.Tx, partitions []*metadata.Partition) (func(metadata.TopicID) int,
	error) {
	overrides, err := topicOverrides(ctx, tx, MinISRSetting, partitions)
	return oncePerTopic(func(id metadata.TopicID) int { return pg.MinISR(overrides[id]) }), err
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

	rows, err := tx.Query(ctx, image.SelectTopicConfigs+`WHERE name = $1 AND topic_id = ANY ($2::uuid[])`, setting,
		topics)
	if err != nil {
		return nil, err
	}
	overrides := map[metadata.TopicID]map[string]string{}
	return overrides, image.ScanConfigs(rows, overrides)
}

// MinISROverride is Config.MinISR when there is none: what the topic says, or 1.
func MinISROverride(overrides map[string]string) int {
	n, err := strconv.Atoi(overrides[MinISRSetting])
	if err != nil {
		return 1
	}
	return n
}
