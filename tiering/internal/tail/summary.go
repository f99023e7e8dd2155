package tail

import (
	"varve/commitlog"
	"varve/metadata"
)

// A Summary says which earlier objects of a stream have slices of each partition. It states only what the writer has
// put there, so it stays true whatever becomes of segments and their rows.
type Summary struct {
	// From is the first sequence that it describes. It ends before the object that carries it.
	From int64 `json:"from"`
	// Partitions has each one with a slice in these objects.
	Partitions []Location `json:"partitions"`

	// States has some of the partitions. The stream's records behind these are in the objects from StatesFrom on.
	States     []State `json:"states,omitempty"`
	StatesFrom int64   `json:"states_from,omitempty"`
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

// A State is what a log needs to go on at a committed offset, without the records before it.
type State struct {
	TopicID     metadata.TopicID `json:"topic"`
	Partition   int32            `json:"partition"`
	LeaderEpoch int32            `json:"leader_epoch"` // of the writer
	Offset      int64            `json:"offset"`
	// Covered is up to where the writer knew segments. Epochs is its history back to there.
	Covered   int64                  `json:"covered"`
	Epochs    []commitlog.EpochEntry `json:"epochs"`
	Producers []byte                 `json:"producers"` // a producer snapshot
}

// Key returns the partition.
func (s *State) Key() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: s.TopicID, Partition: s.Partition}
}
