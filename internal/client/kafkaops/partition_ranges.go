package kafkaops

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/metadata"
)

// A PartitionRange is a range of the records in a partition.
type PartitionRange struct {
	Topic     string
	Partition int32
	Start     int64 // first offset of the partition
	End       int64 // of its next record
	From, To  int64 // To is not in it; Endless: new records are
	TopicID   metadata.TopicID
}

// Written returns the part of the range that is below End. It names no leader.
func (p PartitionRange) Written() Span {
	info := PartitionInfo{PartitionName: PartitionName{p.Topic, p.Partition}, TopicID: p.TopicID, Leader: Unknown}
	if p.To == Endless {
		return Span{info, p.From, max(p.From, p.End)}
	}
	return Span{info, p.From, p.To}
}

// PartitionRanges returns the range r in the partitions of topics, all or those that are wanted. With
// committed, the end of a partition is where its first open transaction begins. The records still have to
// be filtered by r.Times.
func PartitionRanges(ctx context.Context, leaders Leaders, r OffsetRange, committed bool, wanted []int32,
	topics kadm.TopicDetails) ([]PartitionRange, error) {
	chosen, err := ChoosePartitions(topics, wanted)
	if err != nil {
		return nil, err
	}
	logs := LogRanges(ctx, leaders, chosen, committed)
	fromTime := r.From.lookUp(ctx, leaders, chosen, committed)

	var parts []PartitionRange
	for _, p := range chosen {
		name, log := p.PartitionName, logs[p.PartitionName]
		if err := cmp.Or(log.Err, fromTime[name].Err); err != nil {
			return nil, partitionError(name, err)
		}
		from, to := r.offsets(log, fromTime.At(name))
		parts = append(parts, PartitionRange{p.Topic, p.Partition, log.Start, log.End, from, to, p.TopicID})
	}
	return parts, nil
}

// lookUp returns the offsets of the bound's time, or nil if the bound is no time.
func (b Bound) lookUp(ctx context.Context, leaders Leaders, partitions []PartitionInfo, committed bool) ListedOffsets {
	if b.Anchor != AtTime {
		return nil
	}
	return ListOffsets(ctx, leaders, partitions, b.Time.UnixMilli(), committed)
}
