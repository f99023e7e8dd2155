package kafkaops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
)

// A PartitionSize is in bytes, and nil if unknown. Disk is the leader's replica. Bucket leaves out
// what a fork shares with its source. A segment that is in both places counts in both.
type PartitionSize struct{ Disk, Bucket *int64 }

// SizesOf returns the size of each partition. It is unknown where there is no leader, or where that does not
// respond or runs an earlier version.
func SizesOf(ctx context.Context, client *kgo.Client, partitions []PartitionInfo) map[string]map[int32]PartitionSize {
	return sizesOf(ctx, Direct(client), partitions)
}

func sizesOf(ctx context.Context, leaders Leaders, partitions []PartitionInfo) map[string]map[int32]PartitionSize {
	tags := listTags(ctx, leaders, partitions, func(tags *kmsg.Tags) { protocol.Sizes.Set(tags, nil) })
	sizes := map[string]map[int32]PartitionSize{}
	for _, p := range partitions {
		if sizes[p.Topic] == nil {
			sizes[p.Topic] = map[int32]PartitionSize{}
		}
		disk, bucket := protocol.GetSizes(new(tags[p.PartitionName]))
		sizes[p.Topic][p.Partition] = PartitionSize{OrNil(disk), OrNil(bucket)}
	}
	return sizes
}

// TotalSize adds the partitions of a topic. A sum is unknown if one of its parts is, or if there
// are none.
func TotalSize(partitions map[int32]PartitionSize) PartitionSize {
	if len(partitions) == 0 {
		return PartitionSize{}
	}
	total := PartitionSize{new(int64), new(int64)}
	for _, p := range partitions {
		total = PartitionSize{AddSizes(total.Disk, p.Disk), AddSizes(total.Bucket, p.Bucket)}
	}
	return total
}

// AddSizes returns a sum, which is unknown (nil) if one of its parts is.
func AddSizes(a, b *int64) *int64 {
	if a == nil || b == nil {
		return nil
	}
	return new(*a + *b)
}
