package backup

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/internal/inventory/tombstone"
	"varve/metadata"
	"varve/tiering"
)

// tombstones are those of a bucket, by partition.
type tombstones map[metadata.TopicPartition][]tombstone.Tombstone

// readTombstones leaves out those of abandoned incarnations, whose erasures do not count.
func readTombstones(ctx context.Context, bucket tiering.Bucket) (tombstones, error) {
	var listed []tombstone.Tombstone
	err := bucket.List(ctx, tombstone.Prefix, "", func(o tiering.ObjectInfo) bool {
		if t, ok := tombstone.Parse(o.Key); ok {
			listed = append(listed, t)
		}
		return true
	})
	if err != nil || len(listed) == 0 {
		return nil, err
	}

	s, err := readSuccession(ctx, bucket)
	all := tombstones{}
	for _, t := range listed {
		if !s.isAbandoned(tiering.Owner{Cluster: s.cluster, Restore: t.Incarnation}) {
			all[t.TopicPartition] = append(all[t.TopicPartition], t)
		}
	}
	return all, err
}

func (all tombstones) cover(s *metadata.RemoteSegment) bool {
	return slices.ContainsFunc(all[s.TopicPartition], func(t tombstone.Tombstone) bool { return t.Covers(s) })
}

// Erased returns a function that reports whether an erasure has given a segment up although its objects stay.
func Erased(ctx context.Context, bucket tiering.Bucket) (func(*metadata.RemoteSegment) bool, error) {
	all, err := readTombstones(ctx, bucket)
	return all.cover, err
}

// dropErased takes the segments out of the history that have a tombstone, and that no upload has replaced.
func (a *adoption) dropErased(ctx context.Context, d *Differences) error {
	for tp := range a.erased {
		partition, err := a.editor.PartitionSegments(ctx, tp, 0)
		if err != nil {
			return err
		}
		unread, err := a.manifest.UnreadSegments(ctx, tp)
		if err != nil {
			return err
		}
		for _, row := range slices.Concat(partition.Live, unread) {
			switch {
			case !a.erased.cover(&row):
			case row.State == metadata.SegmentLive:
				err = a.replaceByMissing(ctx, row, partition.LogStart, d)
			case row.Shares != nil: // else its records could be restored, or its objects could come back
				err = a.editor.DoomErased(ctx, row.ID, metadata.NoBroker)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// replaceByMissing puts a segment without objects in the place of a live one. So its offsets are missing
// as they would be if the erasure had deleted its objects. Consumers would pass over a mere gap, which may
// hide aborts, and at the end of a log its offsets would be used again.
func (a *adoption) replaceByMissing(ctx context.Context, old metadata.RemoteSegment, logStart int64,
	d *Differences) error {
	edit := metadata.SegmentEdit{Partition: old.TopicPartition, Fence: metadata.Unfenced(),
		Cause: metadata.CauseRestore, Reason: metadata.ReasonReplaced, Remove: []uuid.UUID{old.ID}}
	if old.EndOffset > logStart {
		// With the same checksum, forks would share it, and a repair could bring the keys back.
		missing := old
		missing.ID, missing.Shares, missing.LogCRC32C = uuid.New(), nil, ^old.LogCRC32C
		edit.Add = []metadata.RemoteSegment{missing}
	}
	if adopted, err := a.editor.AdoptEdit(ctx, edit); !adopted {
		return err
	}
	d.Missing = append(d.Missing, idsOf(edit.Add)...)
	return a.manifest.Forget(ctx, idsOf(edit.Add))
}

// erasingTopics returns Differences.Erasing.
func erasingTopics(uploads []*tiering.Bundle) map[metadata.TopicID]bool {
	topics := map[metadata.TopicID]bool{}
	for _, b := range uploads {
		if b.Lineage != nil && b.Lineage.Cause == metadata.CauseErase {
			topics[b.Segment.TopicPartition.TopicID] = true
		}
	}
	return topics
}
