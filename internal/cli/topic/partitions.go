package topic

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
)

// A ListedPartition says where the replicas of a partition are.
type ListedPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	// BucketInSync says that the bucket has all committed records. nil: the broker does not tell.
	BucketInSync *bool `json:"bucket_in_sync"`
}

// ListPartitions returns partitions for JSON, and as a table.
func ListPartitions(ctx context.Context, client *kgo.Client,
	partitions []kafkaops.PartitionInfo) ([]ListedPartition, *textfmt.Table) {
	inBucket := kafkaops.BucketInSync(ctx, client, partitions)
	listed := []ListedPartition{}
	t := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR"}}
	for _, p := range partitions {
		listed = append(listed, ListedPartition{p.Topic, p.Partition, p.Leader, append([]int32{}, p.Replicas...),
			append([]int32{}, p.ISR...), inBucket[p.PartitionName]})
		t.Add(p.Topic, p.Partition, p.Leader, p.Replicas, withBucket(p.ISR, inBucket[p.PartitionName]))
	}
	return listed, t
}

// withBucket returns the members of an ISR for a table.
func withBucket(isr []int32, bucketInSync *bool) (members []any) {
	for _, id := range isr {
		members = append(members, id)
	}
	if bucketInSync != nil && *bucketInSync {
		members = append(members, "bucket")
	}
	return members
}
