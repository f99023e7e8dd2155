package tier

import (
	"context"

	"varve/internal/bucket/compaction"
	"varve/internal/bucket/segmentpage"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// Store is what the tier's jobs need of the metadata store, beside the Manifest. It is safe for concurrent use.
// internal/store/postgres implements it, and documents the methods.
type Store interface {
	manifest.LeaderStore
	manifest.RestoreLedger
	segmentpage.Store
	compaction.InputStore
	tailReports
	mergeCursors
	mergeAdopter
	finalOffsets
	segmentEnds
	lossLedger
	shareOffsets
	uploadRequests
	liveFingerprints
}

// tailReports say how far brokers have shipped, and which tail objects segments have replaced.
type tailReports interface {
	ReportTail(ctx context.Context, self metadata.BrokerID, r metadata.TailReport) error
	TailReports(ctx context.Context) (map[metadata.BrokerID]metadata.TailReport, error)
	SegmentsAbove(ctx context.Context, from map[metadata.TopicPartition]int64) ([]metadata.RemoteSegment, error)
}

// mergeCursors say where the search for small segments continues, and whether it has to wait.
type mergeCursors interface {
	MergeCursor(ctx context.Context, tp metadata.TopicPartition) ([]byte, error)
	SaveMergeCursor(ctx context.Context, tp metadata.TopicPartition, cursor []byte) error
	IsBeingErased(ctx context.Context, topic metadata.TopicID) (bool, error)
}

// A mergeAdopter makes a segment live that a clone's source has merged.
type mergeAdopter interface {
	AdoptMerged(ctx context.Context, e metadata.SegmentEdit) (bool, error)
}

// finalOffsets are how far the logs of a takeover have to reach.
type finalOffsets interface {
	FinalOffsets(ctx context.Context, leader metadata.BrokerID) (map[metadata.TopicPartition]int64, error)
	RaiseFinalOffsets(ctx context.Context, leader metadata.BrokerID, im *metadata.Image,
		ends map[metadata.TopicPartition]int64) error
	RaiseVersion(ctx context.Context, version int64) error
}

// segmentEnds say where the logs of a takeover begin, and in which leader epochs.
type segmentEnds interface {
	SegmentEnds(ctx context.Context,
		tps []metadata.TopicPartition) (map[metadata.TopicPartition]rebuilt.SegmentEnd, error)
	Takeovers(ctx context.Context, leader metadata.BrokerID) (map[metadata.TopicPartition]int32, error)
}

// A lossLedger keeps lost offsets until an operator accepts the loss.
type lossLedger interface {
	RecordGap(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		from, to int64) error
}

// shareOffsets say which records share groups still need.
type shareOffsets interface {
	FirstUnfinished(ctx context.Context, tp metadata.TopicPartition) (int64, error)
}

// liveFingerprints tell a follower that the segments of a partition have changed. One that is left out may have.
type liveFingerprints interface {
	LiveFingerprints(ctx context.Context, of []metadata.TopicPartition) (map[metadata.TopicPartition]int64, error)
}

// uploadRequests are how a follower asks leaders to upload.
type uploadRequests interface {
	WantUploads(ctx context.Context, topic metadata.TopicID, partitions []int32) error
}
