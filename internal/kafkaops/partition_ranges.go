package kafkaops

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A PartitionRange is a range of the records in a partition.
type PartitionRange struct {
	Topic     string
	Partition int32
	Start     int64 // first offset of the partition
	End       int64 // of its next record
	From, To  int64 // To is not in it; endless: new records are
}

// FindTopics returns the topics of these names, or an error if one of them does not exist.
func FindTopics(ctx context.Context, admin *kadm.Client, names ...string) (kadm.TopicDetails, error) {
	topics, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	for _, t := range topics.Sorted() {
		if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %s", t.Topic, Reason(t.Err))
		}
	}
	return topics, nil
}

// PartitionRanges returns the range r in the partitions of topics, all or those that are wanted. With
// committed, the end of a partition is where its first open transaction begins.
func PartitionRanges(ctx context.Context, admin *kadm.Client, r OffsetRange, committed bool, wanted []int32,
	topics kadm.TopicDetails) ([]PartitionRange, error) {
	listEnds := admin.ListEndOffsets
	if committed {
		listEnds = admin.ListCommittedOffsets
	}
	ask := func(list offsetLister) *offsetList { return listed(ListWithRetry(ctx, list, topics.Names()...)) }
	known := endLists{starts: ask(admin.ListStartOffsets), ends: ask(listEnds)}
	if r.From.Anchor == AtTime {
		known.fromTime = ask(listerAfter(admin, r.From.Time))
	}
	if r.To.Anchor == AtTime {
		known.toTime = ask(listerAfter(admin, r.To.Time))
	}

	return known.parts(r, wanted, topics)
}

// parts is PartitionRanges for what the brokers have said.
func (e *endLists) parts(r OffsetRange, wanted []int32, topics kadm.TopicDetails) ([]PartitionRange, error) {
	var parts []PartitionRange
	for _, topic := range topics.Sorted() {
		for _, p := range topic.Partitions.Sorted() {
			if len(wanted) > 0 && !slices.Contains(wanted, p.Partition) {
				continue
			}
			ends, err := e.of(topic.Topic, p.Partition)
			if err != nil {
				return nil, fmt.Errorf("topic %s, partition %d: %s", topic.Topic, p.Partition, Reason(err))
			}
			from, to := r.offsets(ends)
			parts = append(parts, PartitionRange{topic.Topic, p.Partition, ends.start, ends.end, from, to})
		}
	}
	if len(parts) == 0 {
		return nil, fmt.Errorf("there are no partitions %v", wanted)
	}
	return parts, nil
}

// An endLists is what the brokers say of partitions. Some may be missing, as those without a
// leader.
type endLists struct {
	starts, ends     *offsetList
	fromTime, toTime *offsetList // nil: the range has no such time
}

// An offsetList has offsets of partitions, and an error if some are missing.
type offsetList struct {
	offsets kadm.ListedOffsets
	err     error
}

func listed(offsets kadm.ListedOffsets, err error) *offsetList { return &offsetList{offsets, err} }

// of returns what the brokers say of one partition, or why they do not.
func (e *endLists) of(topic string, partition int32) (ends partitionEnds, err error) {
	for _, one := range []struct {
		list *offsetList
		to   *int64
	}{{e.starts, &ends.start}, {e.ends, &ends.end}, {e.fromTime, &ends.fromTime}, {e.toTime, &ends.toTime}} {
		if one.list == nil {
			continue
		}
		offset, err := KnownOffset(one.list.offsets, one.list.err, topic, partition)
		if err != nil {
			return ends, err
		}
		*one.to = *offset
	}
	return ends, nil
}
