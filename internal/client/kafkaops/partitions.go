package kafkaops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/metadata"
)

// A PartitionName names a partition of a topic.
type PartitionName struct {
	Topic     string
	Partition int32
}

// Compare orders partitions by topic and number.
func (p PartitionName) Compare(other PartitionName) int {
	return cmp.Or(cmp.Compare(p.Topic, other.Topic), cmp.Compare(p.Partition, other.Partition))
}

// Label returns TOPIC-PARTITION, as Kafka writes it.
func (p PartitionName) Label() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

// A PartitionInfo is what brokers tell clients of a partition.
type PartitionInfo struct {
	PartitionName
	TopicID       metadata.TopicID
	Leader        int32 // -1: none
	Replicas, ISR []int32
}

// FindTopics returns the topics of these names, or an error if one of them does not exist.
func FindTopics(ctx context.Context, admin *kadm.Client, names ...string) (kadm.TopicDetails, error) {
	topics, err := admin.ListTopicsWithInternal(ctx, names...)
	if len(names) == 0 {
		topics.FilterInternal()
	}
	if err = cmp.Or(err, TopicError(topics)); err != nil {
		return nil, err
	}
	return topics, nil
}

// TopicError returns the first error of topics, with the topic's name.
func TopicError(topics kadm.TopicDetails) error {
	for _, t := range topics.Sorted() {
		if t.Err != nil {
			return fmt.Errorf("topic %s: %s", t.Topic, Reason(t.Err))
		}
	}
	return nil
}

// Partitions returns the partitions of topics, by topic and number.
func Partitions(topics kadm.TopicDetails) (all []PartitionInfo) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			all = append(all, PartitionInfo{PartitionName{t.Topic, p.Partition}, metadata.TopicID(t.ID), p.Leader,
				p.Replicas, p.ISR})
		}
	}
	slices.SortFunc(all, func(a, b PartitionInfo) int { return a.Compare(b.PartitionName) })
	return all
}

// ChoosePartitions is Partitions for those with the wanted numbers; none: all. It fails if that
// leaves no partition.
func ChoosePartitions(topics kadm.TopicDetails, wanted []int32) ([]PartitionInfo, error) {
	chosen := slices.DeleteFunc(Partitions(topics), func(p PartitionInfo) bool {
		return len(wanted) > 0 && !slices.Contains(wanted, p.Partition)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("there are no partitions %v", wanted)
	}
	return chosen, nil
}

// partitionError says in which partition err has happened.
func partitionError(p PartitionName, err error) error {
	return fmt.Errorf("topic %s, partition %d: %s", p.Topic, p.Partition, Reason(err))
}
