package kafkaops

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
)

// TestUnknownSizesAreNotZero: neither that of an older leader, nor a sum that lacks a part.
func TestUnknownSizesAreNotZero(t *testing.T) {
	t.Parallel()
	partitions := []kmsg.ListOffsetsResponseTopicPartition{{Partition: 0}, {Partition: 1}, {Partition: 2}}
	protocol.SetSizes(&partitions[0].UnknownTags, 3, 50)
	protocol.SetSizes(&partitions[1].UnknownTags, 4, Unknown)
	respond := RequestFunc(func(context.Context, kmsg.Request) (kmsg.Response, error) {
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "new", Partitions: partitions},
			{Topic: "old", Partitions: partitions}, {Topic: "other", Partitions: partitions}}}, nil
	})
	sizes := sizesOf(t.Context(), func(int32) kmsg.Requestor { return respond }, []PartitionInfo{
		{PartitionName: PartitionName{"new", 0}}, {PartitionName: PartitionName{"new", 1}},
		{PartitionName: PartitionName{"old", 2}}})

	if total := TotalSize(sizes["new"]); *total.Disk != 7 || total.Bucket != nil || *sizes["new"][0].Bucket != 50 {
		t.Errorf("%+v", total)
	}
	for _, topic := range []string{"old", "other"} {
		if total := TotalSize(sizes[topic]); total != (PartitionSize{}) {
			t.Errorf("%s: %+v", topic, total)
		}
	}
}
