package kafkaops

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// HighWatermarks asks the leaders that im names for the ends of partitions, and leaves out those
// without a leader. With an error it also returns the ends that other leaders have told.
func HighWatermarks(ctx context.Context, leaders Leaders, im *metadata.Image,
	tps []metadata.TopicPartition) (ends map[metadata.TopicPartition]int64, err error) {
	return endOffsets(ctx, leaders, im, tps, false)
}

// StableOffsets is HighWatermarks for the last stable offsets.
func StableOffsets(ctx context.Context, leaders Leaders, im *metadata.Image,
	tps []metadata.TopicPartition) (ends map[metadata.TopicPartition]int64, err error) {
	return endOffsets(ctx, leaders, im, tps, true)
}

// PeerLeaders sends ListOffsets and Fetch over the connections between brokers, which negotiate no versions.
func PeerLeaders(ask func(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error)) Leaders {
	return func(id int32) kmsg.Requestor {
		return RequestFunc(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			req.SetVersion(7)
			if req.Key() == kmsg.Fetch.Int16() {
				req.SetVersion(13) // the first with topic ids
			}
			return ask(ctx, metadata.BrokerID(id), req)
		})
	}
}

func endOffsets(ctx context.Context, leaders Leaders, im *metadata.Image, tps []metadata.TopicPartition,
	committed bool) (ends map[metadata.TopicPartition]int64, err error) {
	var partitions []PartitionInfo
	for _, tp := range tps {
		if state := im.Partition(tp); state != nil && state.Leader != metadata.NoBroker {
			name := PartitionName{Topic: im.Topics[tp.TopicID].Name, Partition: tp.Partition}
			partitions = append(partitions,
				PartitionInfo{PartitionName: name, TopicID: tp.TopicID, Leader: int32(state.Leader)})
		}
	}
	listed := ListOffsets(ctx, leaders, partitions, Latest, committed)

	ends = map[metadata.TopicPartition]int64{}
	for _, p := range partitions {
		if end := listed[p.PartitionName]; end.Err == nil {
			ends[metadata.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}] = end.Offset
		} else if err == nil {
			err = fmt.Errorf("asking broker %d: %w", p.Leader, end.Err)
		}
	}
	return ends, err
}
