package movein

import (
	"context"
	"strings"
	"time"

	"varve/internal/client/kafkasource"
	"varve/internal/config"
	"varve/internal/replication/topicdefaults"
)

// sourceTopics returns the topics of Kafka that wanted accepts, by name. names are those to ask for; nil: all.
func (m *Move) sourceTopics(ctx context.Context, names []string,
	wanted func(name string, internal bool) bool) (topics []*topic, _ error) {
	_, all, err := m.source.Topics(ctx, names)
	for _, from := range all {
		if !wanted(from.Name, from.Internal) {
			continue
		} else if from.Err != nil {
			return nil, from.Err
		}
		t := &topic{from: from, name: from.Name, mark: markOf(from.Cluster, from.Name, from.ID),
			replicas: from.Replicas}
		for _, p := range from.Partitions {
			t.partitions = append(t.partitions, &partition{Partition: p})
		}
		topics = append(topics, t)
	}
	return topics, err
}

func anyTopic(string, bool) bool { return true }

func sourcesOf(topics []*topic) (all []*kafkasource.Topic) {
	for _, t := range topics {
		all = append(all, t.from)
	}
	return all
}

func (m *Move) updateBounds(ctx context.Context, topics []*topic) error {
	return kafkasource.UpdateBounds(ctx, m.source, kafkasource.PartitionsOf(sourcesOf(topics)))
}

// fitSettings works out the settings that t gets, from Kafka's and those that the operator has given.
func (t *topic) fitSettings(kafka map[string]kafkasource.Setting, given map[string]string,
	brokers *config.Broker) error {
	t.compacted = strings.Contains(kafka["cleanup.policy"].Value, "compact")
	t.tombstonesKept = config.Milliseconds(kafka["delete.retention.ms"].Number()) // 0 is the safe side
	if t.compacted && t.tombstonesKept < 24*time.Hour {                           // Kafka's default
		t.note("its tombstones stay for %s, so a pass that takes more than half of that may fail: raise its "+
			"delete.retention.ms in Kafka", t.tombstonesKept)
	}
	settings, notes, err := kafkasource.FitSettings(kafka, given, t.replicas, brokers)
	settings = topicdefaults.Add(brokers, settings)
	t.settings, t.effective, t.notes = settings, brokers.Topic(settings), append(t.notes, notes...)
	if t.effective.CleanupCompact && !t.effective.InBucket() {
		t.note("its copied records stay in the bucket, and are not compacted, until brokers have " +
			"varve.tier.compacted=true")
	}
	return err
}
