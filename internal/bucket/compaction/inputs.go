package compaction

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"varve/metadata"
)

// An InputStore keeps the segments that compaction has replaced, for a while. It is safe for concurrent use.
// internal/store/manifest documents the methods.
type InputStore interface {
	HeldInputs(ctx context.Context, tp metadata.TopicPartition, from, to int64) ([]metadata.RemoteSegment, error)
	ReviveInputs(ctx context.Context, e metadata.SegmentEdit) error
}

// Cover returns some of inputs that follow one another without a gap, from offset from or below up to offset to. It
// prefers the larger of two that end alike, and then the first. The result is nil if inputs lack an offset: a part of
// them could have a value without its tombstone.
func Cover(inputs []metadata.RemoteSegment, from, to int64) (cover []metadata.RemoteSegment) {
	byBase := func(a, b metadata.RemoteSegment) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) }
	endsAt := map[int64]metadata.RemoteSegment{} // the last one of a run that begins at from
	for _, in := range slices.SortedStableFunc(slices.Values(inputs), byBase) {
		_, follows := endsAt[in.BaseOffset]
		_, isTaken := endsAt[in.EndOffset]
		if (follows || in.BaseOffset <= from) && in.EndOffset > from && !isTaken {
			endsAt[in.EndOffset] = in
		}
	}

	for in, ok := endsAt[to]; ok; in, ok = endsAt[in.BaseOffset] {
		cover = append(cover, in)
	}
	slices.Reverse(cover)
	return cover
}

// Concerns reports whether a partition is compacted, or was at that offset. Keys may be missing after a loss there.
// topic may be nil.
func Concerns(topic *metadata.Topic, partition int32, offset int64) bool {
	if topic == nil || int(partition) >= len(topic.Partitions) {
		return false
	}
	return offset < topic.Partitions[partition].CompactedOffset ||
		strings.Contains(topic.Configs["cleanup.policy"], "compact")
}
