package manifest

import (
	"context"

	"varve/metadata"
)

// The released interfaces of the manifest have a method for each kind of edit, and cannot get
// another one. These editors choose the method. internal/store/postgres applies all of them alike.

// leaderEditor makes the edits of a partition's leader.
type leaderEditor struct {
	manifest Manifest
	ledger   LeaderStore
	erased   ErasedSegments // nil outside an erasure
}

func (l leaderEditor) addIntent(ctx context.Context, row metadata.RemoteSegment) error {
	return l.manifest.AddIntent(ctx, row)
}

func (l leaderEditor) apply(ctx context.Context, e metadata.SegmentEdit) error {
	switch f := e.Fence; e.Cause {
	case metadata.CauseUpload:
		return l.manifest.CommitSegment(ctx, e.Add[0], e.Tiered)
	case metadata.CauseCompaction:
		return l.ledger.CommitCompaction(ctx, e)
	case metadata.CauseDisown:
		return l.ledger.DisownSegments(ctx, e.Partition, f.Leader, f.Epoch, e.Remove, e.Cause.Reason())
	case metadata.CauseErase, metadata.CauseEraseRemoved:
		old := metadata.RemoteSegment{ID: e.Remove[0], TopicPartition: e.Partition, State: metadata.SegmentLive}
		if e.Cause == metadata.CauseEraseRemoved {
			old.State = metadata.SegmentDoomed
		}
		return l.erased.ReplaceErased(ctx, old, e.Add[0])
	default:
		return l.manifest.ReplaceSegments(ctx, e.Partition, f.Leader, f.Epoch, e.Remove, e.Add, e.Cause.Reason())
	}
}

// Imports is where the segments of topics are recorded that come from another cluster.
// internal/store/postgres has it, and says what each method does.
type Imports interface {
	AnnounceIncoming(ctx context.Context, seg metadata.RemoteSegment) error
	CommitIncoming(ctx context.Context, seg metadata.RemoteSegment) error
}

// importEditor adds segments to a topic that comes from another cluster.
type importEditor struct{ Imports }

func (i importEditor) addIntent(ctx context.Context, row metadata.RemoteSegment) error {
	return i.AnnounceIncoming(ctx, row)
}

func (i importEditor) apply(ctx context.Context, e metadata.SegmentEdit) error {
	return i.CommitIncoming(ctx, e.Add[0])
}
