package kafkaops

import (
	"context"
	"fmt"

	"varve/metadata"
)

// HighWatermarks asks the leaders that im names for the ends of partitions, and leaves out those
// without a leader. With an error it also returns the ends that other leaders have told.
func HighWatermarks(ctx context.Context, leaders Leaders, im *metadata.Image,
	tps []metadata.TopicPartition) (ends map[metadata.TopicPartition]int64, err error) {
	var partitions []PartitionInfo
	for _, tp := range tps {
		if state := im.Partition(tp); state != nil && state.Leader != metadata.NoBroker {
			name := PartitionName{Topic: im.Topics[tp.TopicID].Name, Partition: tp.Partition}
			partitions = append(partitions,
				PartitionInfo{PartitionName: name, TopicID: tp.TopicID, Leader: int32(state.Leader)})
		}
	}
	listed := ListOffsets(ctx, leaders, partitions, Latest, false)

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
