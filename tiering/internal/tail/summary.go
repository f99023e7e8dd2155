package tail

import "varve/metadata"

// A Summary says which earlier objects of a stream have slices of each partition. It states only what the writer has
// put there, so it stays true whatever becomes of segments and their rows.
type Summary struct {
	// From is the first sequence that it describes. It ends before the object that carries it.
	From int64 `json:"from"`
	// Partitions has each one with a slice in these objects.
	Partitions []Location `json:"partitions"`
}

// A Location says where the slices of one partition are.
type Location struct {
	TopicID   metadata.TopicID `json:"topic"`
	Partition int32            `json:"partition"`
	// Last is the sequence of its latest slice. That has the leader's history back to Covered.
	Last int64 `json:"last"`
	// Ranges has the first and last sequences of runs of objects. The other objects have no records from the offset
	// Covered on, and these have none from End on.
	Ranges  [][2]int64 `json:"ranges,omitempty"`
	Covered int64      `json:"covered"`
	End     int64      `json:"end"`
}

// Key returns the partition.
func (l *Location) Key() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: l.TopicID, Partition: l.Partition}
}
