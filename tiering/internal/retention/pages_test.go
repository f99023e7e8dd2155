package retention

import (
	"context"
	"reflect"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

type pagedRows struct {
	segmentpage.Store
	rows   []metadata.RemoteSegment
	listed int
}

func (p *pagedRows) SegmentPages(context.Context, metadata.TopicPartition) ([]segmentpage.Page, error) {
	return segmentpage.Split(0, p.rows[:len(p.rows)-segmentpage.RecentRows]), nil
}

func (p *pagedRows) LiveSegments(_ context.Context, _ metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	rows := p.rows[from:min(int(from)+limit, len(p.rows))]
	p.listed += len(rows)
	return rows, nil
}

func TestRetentionLoadsOnlyThePagesThatAreDue(t *testing.T) {
	t.Parallel()
	const segments = 10_000
	var rows []metadata.RemoteSegment
	for i := range int64(segments) {
		rows = append(rows, metadata.RemoteSegment{ID: uuid.New(), BaseOffset: i, EndOffset: i + 1, LogBytes: 1})
	}
	for _, due := range []int{1, 255, 256, 257, 1000, segments - 1, segments} {
		store, tp := &pagedRows{rows: rows}, metadata.TopicPartition{}
		catalog := manifest.NewCatalog(store)
		catalog.Pages = store
		live, err := catalog.EnsurePacked(t.Context(), tp)
		if err != nil {
			t.Fatal(err)
		}
		h := holdings{Stable: segments, Remote: rows,
			Config: &config.Topic{CleanupDelete: true, RetentionMs: -1, RetentionBytes: int64(segments - due)}}
		want := idsOfSpans(Decide(h).Doom)
		err = h.loadDue(live, catalog.Loader(t.Context(), tp))
		got := idsOfSpans(Decide(h).Doom)
		if err != nil || len(got) != due || !reflect.DeepEqual(got, want) || store.listed > 2*due+400 {
			t.Errorf("%d of %d segments go, after reading %d: %v", len(got), due, store.listed, err)
		}
	}
}
