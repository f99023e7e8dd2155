package memstore

import (
	"cmp"
	"context"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// AdoptPartitions implements backup.Manifest.
func (s *Store) AdoptPartitions(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string,
	n int) (bool, error) {
	return s.AdoptReplicated(ctx, cluster, topic, name, n, 0)
}

// AdoptReplicated gives a topic n partitions. Unlike in a restore, a new topic takes its name from one of the backup:
// that was deleted, and readers must not get its records.
func (s *Store) AdoptReplicated(_ context.Context, cluster uuid.UUID, topic metadata.TopicID, name string,
	n, replicas int) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topics[topic]
	if cluster != s.checkpoint.ClusterID || s.isDeleted(topic) || n == 0 || t != nil && len(t.Partitions) >= n {
		return false, nil
	}

	if t == nil {
		if other := s.named(name); other != nil && s.known[other.ID] {
			hide(other)
		} else if other != nil {
			name = metadata.SpareName(name, topic)
		}
		t = &metadata.Topic{ID: topic, Name: name}
		s.topics[topic] = t
	} else if len(t.Partitions) > 0 {
		replicas = cmp.Or(replicas, len(t.Partitions[0].Replicas))
	}

	for i := len(t.Partitions); i < n; i++ {
		t.Partitions = append(t.Partitions, &metadata.Partition{Leader: metadata.NoBroker,
			TopicPartition: metadata.TopicPartition{TopicID: topic, Partition: int32(i)},
			Replicas:       unknownReplicas(replicas)})
	}
	return true, nil
}

// named returns nil if no topic has the name. REQUIRES: mu.
func (s *Store) named(name string) *metadata.Topic {
	for _, t := range s.topics {
		if t.Name == name {
			return t
		}
	}
	return nil
}

func hide(t *metadata.Topic) { t.Name = metadata.DeletedPrefix + t.ID.String() }

// AdoptDeletion hides a topic.
func (s *Store) AdoptDeletion(_ context.Context, id metadata.TopicID, _ string) error {
	return s.changeTopic(id, func(t *metadata.Topic) error {
		hide(t)
		return nil
	})
}

// AdoptUndeletion gives a hidden topic a name. It fails with TOPIC_ALREADY_EXISTS if that is taken.
func (s *Store) AdoptUndeletion(_ context.Context, id metadata.TopicID, name string) error {
	return s.changeTopic(id, func(t *metadata.Topic) error {
		if s.named(name) != nil {
			return kerr.TopicAlreadyExists
		}
		t.Name = name
		return nil
	})
}

// AdoptConfigs replaces all settings of a topic. Nobody may change configs afterwards.
func (s *Store) AdoptConfigs(_ context.Context, id metadata.TopicID, configs map[string]string) error {
	return s.changeTopic(id, func(t *metadata.Topic) error {
		t.Configs = configs
		return nil
	})
}

// AdoptFirstEpochs does nothing: they concern producers.
func (s *Store) AdoptFirstEpochs(context.Context, []*metadata.Topic) error { return nil }

// changeTopic calls change if the topic exists.
func (s *Store) changeTopic(id metadata.TopicID, change func(*metadata.Topic) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.topics[id]; t != nil {
		return change(t)
	}
	return nil
}

// LowerLogStart has a log begin at offset, if it begins later.
func (s *Store) LowerLogStart(_ context.Context, tp metadata.TopicPartition, offset int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.partition(tp); p != nil {
		p.LogStartOffset = min(p.LogStartOffset, offset)
	}
	return nil
}
