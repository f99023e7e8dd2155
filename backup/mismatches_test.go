package backup

import (
	"context"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/base/spill"
	"varve/metadata"
	"varve/tiering"
)

// A syntheticHistory is a bucket and its manifest. In each partition the first segment has no objects, and the last
// one no row.
type syntheticHistory struct {
	tiering.Bucket
	Listing
	partitions int32
	segments   int64 // of each partition
}

func (syntheticHistory) segment(partition int32, n int64) *metadata.RemoteSegment {
	s := &metadata.RemoteSegment{BaseOffset: n, EndOffset: n + 1, LeaderEpoch: 7,
		TopicPartition: metadata.TopicPartition{TopicID: uuid.Max, Partition: partition}}
	binary.BigEndian.PutUint64(s.ID[:], uint64(partition)<<32|uint64(n))
	return s
}

func (h syntheticHistory) List(_ context.Context, prefix, _ string, f func(tiering.ObjectInfo) bool) error {
	for p := range h.partitions {
		if !strings.HasPrefix(tiering.LogKey(h.segment(p, 0)), prefix) {
			continue
		}
		for n := int64(1); n < h.segments; n++ {
			key := tiering.LogKey(h.segment(p, n))
			f(tiering.ObjectInfo{Key: strings.TrimSuffix(key, "log") + "idx", Size: 1})
			f(tiering.ObjectInfo{Key: key, Size: 2})
		}
	}
	return nil
}

func (h syntheticHistory) EachSegment(_ context.Context, f func(_, _ uuid.UUID, _ metadata.SegmentState)) error {
	for p := range h.partitions {
		for n := range h.segments - 1 {
			id := h.segment(p, n).ID
			f(id, id, metadata.SegmentLive)
		}
	}
	return nil
}

func (h syntheticHistory) compare(t testing.TB) {
	ctx := t.Context()
	survey := BeginSurveyIn(ctx, h, spill.InDir(t.TempDir(), nil))
	defer survey.Stop()
	got, err := survey.compare(ctx, h)
	if err != nil || len(got.states) != int(h.partitions) || len(got.found) != int(h.partitions) {
		t.Fatalf("%d rows and %d listed segments are in memory, %v", len(got.states), len(got.found), err)
	}
	for p := range h.partitions {
		first, last := h.segment(p, 0), h.segment(p, h.segments-1)
		if got.states[first.ID] != metadata.SegmentLive ||
			got.found[last.ID] != objectsOf(last).with(false, 1).with(true, 2) {
			t.Errorf("partition %d: %v, %+v", p, got.states[first.ID], got.found[last.ID])
		}
	}
}

func TestARestoreKeepsOnlyMismatchesInMemory(t *testing.T) {
	t.Parallel()
	syntheticHistory{partitions: 4, segments: 2000}.compare(t)
}

func BenchmarkCompareTenMillionSegments(b *testing.B) {
	for b.Loop() {
		syntheticHistory{partitions: 1000, segments: 10_000}.compare(b)
	}
}
