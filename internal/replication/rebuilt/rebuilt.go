// Package rebuilt has what a replica, the tier and Postgres tell each other about a log that is rebuilt from the
// bucket. See docs/internals/design/0013-tail.md.
package rebuilt

import (
	"errors"
	"iter"

	"varve/commitlog"
	"varve/metadata"
)

// A State is what a log needs to go on at Offset.
type State struct {
	Offset    int64
	Epochs    []commitlog.EpochEntry
	Producers []byte // a producer snapshot; nil: there are none
}

// A Tail is the records of a partition that only tail objects have.
type Tail struct {
	Start State
	// IsPartial says that the records before Start come later, as the Earlier of another Tail.
	IsPartial bool
	// Earlier is set for a partial log, instead of the other fields. It yields what that lacks, the newest first.
	Earlier iter.Seq2[commitlog.Earlier, error]
	// Batches yields whole batches in order, or an error as the last value. Each is valid until the next.
	Batches iter.Seq2[[]byte, error]
}

// A FillFunc writes a Tail into the local log, and does not keep it. After an error the tail becomes segments.
type FillFunc func(Tail) error

// ErrDeclined is the error of a FillFunc that has left the log as it was.
var ErrDeclined = errors.New("the log does not take the tail")

// An End says where the bucket's records of a partition end.
type End struct {
	State // only Offset if Filled: the log has the rest

	// Final is the partition's final offset; nil: it has none, or that is not known.
	Final *int64
	// Filled says that a FillFunc has taken the tail. The log then reaches Final.
	Filled bool
	// IsPartial says that it was a Tail with IsPartial. The next rebuild in this leader epoch brings the rest.
	IsPartial bool
}

// A SegmentEnd says where the segments of a partition end.
type SegmentEnd struct {
	Last *metadata.RemoteSegment // the last live one; nil: there is none
	// Uploaded also counts segments that retention has removed, and the bucket still has.
	Uploaded int64
}

// A Log is one that its leader has rebuilt up to End.
type Log struct {
	metadata.TopicPartition
	LeaderEpoch int32
	End         int64
}
