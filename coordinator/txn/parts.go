package txn

import (
	"varve/coordinator"
	"varve/metadata"
)

// OffsetsTopic stands for the offsets of groups in the requests by which brokers ask about parts of
// a transaction, as it does in Kafka. The topic of this name takes no part in transactions.
const OffsetsTopic = "__consumer_offsets"

// Parts are what a transaction may write to.
type Parts struct {
	Partitions []metadata.TopicPartition
	// Offsets has the shard of each group whose offsets the transaction may commit. In Kafka these
	// are partitions of OffsetsTopic.
	Offsets []int32
}

// OffsetsOf returns the part of a transaction that has the offsets of a group.
func OffsetsOf(group string) Parts { return Parts{Offsets: []int32{coordinator.ShardOf(group)}} }
