package console

import (
	"math"
	"slices"
	"testing"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
)

func TestALongHistoryIsDrawnFromSummaries(t *testing.T) {
	t.Parallel()
	var rows []metadata.RemoteSegment
	for i := range int64(100 * segmentpage.MaxRows) {
		rows = append(rows, metadata.RemoteSegment{BaseOffset: i, EndOffset: i + 1, LogBytes: 2})
	}
	pages := segmentpage.Split(0, rows)
	if slices.Contains(closedPages(pages, 0, math.MaxInt64), false) {
		t.Error("the overview opens a page")
	}
	var blocks []block
	for _, p := range pages {
		blocks = append(blocks, blockOfPage(p, map[int64]string{1000: "missing"}))
	}
	m := mapOf(blocks)
	if m.Segments != len(rows) || m.BucketBytes != int64(2*len(rows)) || len(m.Blocks) > mostBlocks ||
		m.Blocks[0].Kind != inBucket || m.Blocks[1].Kind != damaged {
		t.Errorf("%+v", m)
	}
	zoomed := closedPages(pages, m.Blocks[1].First, m.Blocks[1].Last)
	if !slices.Equal(zoomed[2:7], []bool{true, false, false, false, true}) {
		t.Errorf("closed after zooming in: %v", zoomed)
	}
}
