// Package compaction describes what Postgres remembers of the compaction of a partition in the bucket.
package compaction

import (
	"context"
	"time"

	"varve/metadata"
)

// A State is zero for a partition that was never compacted here. All times are Postgres'.
type State struct {
	// Generation rises, and the offsets are reset, when older segments become live again.
	Generation int64
	// CleanOffset is where the last finished pass has ended. The segments from there on are dirty.
	CleanOffset int64
	// Pending becomes Horizon when delete.retention.ms has passed, and the objects from before it are deleted.
	Pending, Horizon Horizon
	// HasTombstones is true if the last pass has kept tombstones or markers that a later one may remove.
	HasTombstones bool
	Budget        Budget

	// OverdueSince is when compaction first could not run although it had to; zero: it is not overdue.
	OverdueSince time.Time
	WaitsFor     string // why, for people
}

// A Horizon says that at the time At no live segment had a record that a tombstone below Offset deletes.
// The zero value is none.
type Horizon struct {
	Offset int64
	At     time.Time
}

// A Budget is how many bytes passes may read, as of the time At and of the uploads below Offset.
type Budget struct {
	Bytes  int64 // may be negative
	Offset int64
	At     time.Time // zero: nothing was spent yet
}

// Leftovers are the objects of a partition that are not live, and are older than some time.
type Leftovers struct {
	// Undeleted is true if the sweeper has yet to delete some.
	Undeleted bool
	// Shared are the segments whose objects stay for other topics.
	Shared []metadata.RemoteSegment
}

// A Store keeps States. It is safe for concurrent use. internal/store/manifest documents the methods.
type Store interface {
	CompactionState(ctx context.Context, tp metadata.TopicPartition) (s State, now time.Time, err error)
	SaveCompactionState(ctx context.Context, tp metadata.TopicPartition, leader metadata.Fence, s State) error
	CompactionLeftovers(ctx context.Context, tp metadata.TopicPartition, after, upTo time.Time) (Leftovers, error)
	CommitCompaction(ctx context.Context, e metadata.SegmentEdit) error
}
