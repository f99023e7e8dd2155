package erase

import (
	"context"

	"varve/internal/inventory/tombstone"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// markIfShared writes the tombstone of a segment with the keys, if its objects stay for another topic.
func (j *erasureJob) markIfShared(ctx context.Context, row *metadata.RemoteSegment) error {
	if row.Shares == nil {
		if shared, err := j.store.IsShared(ctx, row.ID); err != nil || !shared {
			return err
		}
	}
	return j.putTombstones(ctx, tombstone.Of(row))
}

// markRewritten is markIfShared for a segment with its bundle, which also tells whether its objects are
// those of a clone's source.
func (j *erasureJob) markRewritten(ctx context.Context, row *metadata.RemoteSegment, b *segment.Bundle) error {
	if b.ClusterID != j.state.Config.ClusterID {
		return j.putTombstones(ctx, tombstone.Of(row))
	}
	return j.markIfShared(ctx, row)
}

// markUnshared writes tombstones for what tp shares no more, if it may be a fork.
func (j *erasureJob) markUnshared(ctx context.Context, tp metadata.TopicPartition,
	unread []metadata.RemoteSegment) error {
	if j.DryRun || j.state.Config.Image == nil {
		return nil
	}
	if topic := j.state.Config.Image().Topics[tp.TopicID]; topic == nil || topic.FirstEpochs == nil {
		return nil
	}

	var shared []metadata.RemoteSegment // adjacent ones are joined
	for row, err := range j.state.Catalog.Scan(ctx, tp, 0) {
		switch last := len(shared) - 1; {
		case err != nil:
			return err
		case row.Shares == nil:
		case last >= 0 && shared[last].EndOffset == row.BaseOffset:
			shared[last].EndOffset = row.EndOffset
		default:
			shared = append(shared, row)
		}
	}
	return j.putTombstones(ctx, tombstone.OfUnshared(tp, append(shared, unread...))...)
}

// putTombstones writes those that the job has not written yet.
func (j *erasureJob) putTombstones(ctx context.Context, all ...tombstone.Tombstone) error {
	for _, t := range all {
		key, written := t.Key(), j.part(t.Partition).tombstones
		if written[key] {
			continue
		}
		if err := j.state.PutTombstone(ctx, t); err != nil {
			return err
		}
		written[key] = true
	}
	return nil
}
