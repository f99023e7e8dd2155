package manifest

import (
	"context"
	"runtime"
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
)

// sameRows gives all partitions the same segments.
type sameRows struct {
	segmentpage.Store
	rows []metadata.RemoteSegment
}

func (s sameRows) SegmentPages(context.Context, metadata.TopicPartition) ([]segmentpage.Page, error) {
	return segmentpage.Split(0, s.rows[:len(s.rows)-segmentpage.RecentRows]), nil
}

func (s sameRows) LiveSegments(_ context.Context, _ metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	rows := s.rows[SegmentOf(s.rows, from):]
	return rows[:min(limit, len(rows))], nil
}

func yearOfHours(t *testing.T) (*Catalog, []metadata.RemoteSegment) {
	t.Helper()
	rows, _ := hourly(8760).LiveSegments(t.Context(), metadata.TopicPartition{}, 0, 0)
	c := NewCatalog(sameRows{rows: rows})
	c.Pages = sameRows{rows: rows}
	return c, rows
}

// It measures the heap, and so is not parallel.
func TestReadingAllHistoryStaysWithinTheCache(t *testing.T) {
	const partitions, eachBytes = 33, 16 << 10
	c, _ := yearOfHours(t)
	before := liveHeap()
	for i := range int32(partitions) {
		if _, err := c.Load(t.Context(), metadata.TopicPartition{Partition: i}); err != nil {
			t.Fatal(err)
		}
	}
	if got := liveHeap() - before; got > minCacheBytes+partitions*eachBytes {
		t.Errorf("%d bytes with a cache of %d", got, minCacheBytes)
	}
	runtime.KeepAlive(c)
}

func TestEditsHaveTheIndexLoadedAgainWhenPagesAreDue(t *testing.T) {
	t.Parallel()
	c, rows := yearOfHours(t)
	tp := metadata.TopicPartition{}
	upload := func() {
		x, _ := c.Packed(tp)
		c.replace(nil, metadata.RemoteSegment{ID: uuid.New(), BaseOffset: x.To, EndOffset: x.To + 1})
	}
	for name, edits := range map[string][]func(){
		"retention": {func() { c.Remove(tp, IDsOf(rows[:1])) }},
		"merge":     {func() { c.replace(IDsOf(rows[5:6]), rows[5]) }},
		"uploads":   slices.Repeat([]func(){upload}, segmentpage.MaxRows),
	} {
		if _, err := c.EnsurePacked(t.Context(), tp); err != nil {
			t.Fatal(err)
		}
		for i, edit := range edits {
			edit()
			if _, current := c.Packed(tp); current == (i == len(edits)-1) {
				t.Fatalf("%s: current is %t after %d edits", name, current, i+1)
			}
		}
	}
}
