package topic

import (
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
}

// ListPartitions returns partitions for JSON, and as a table.
func ListPartitions(partitions []kafkaops.PartitionInfo) ([]ListedPartition, *textfmt.Table) {
	listed := []ListedPartition{}
	t := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR"}}
	for _, p := range partitions {
		listed = append(listed, ListedPartition{p.Topic, p.Partition, p.Leader, append([]int32{}, p.Replicas...),
			append([]int32{}, p.ISR...)})
		t.Add(p.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
	}
	return listed, t
}
