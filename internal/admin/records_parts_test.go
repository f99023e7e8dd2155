package admin

import (
	"fmt"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/metadata"
)

// TestOverlappingCopiesAreNotMixed: two copies have removed segments at the same offsets. Each is a
// part, and the newer one comes first although it is shorter.
func TestOverlappingCopiesAreNotMixed(t *testing.T) {
	segment := func(base, end, created int64, suffix string) postgres.Removal {
		return postgres.Removal{RemoteSegment: metadata.RemoteSegment{BaseOffset: base, EndOffset: end,
			CreatedAt: time.Unix(created, 0), Reason: metadata.ReasonLogStart + suffix}}
	}
	got := ""
	for _, part := range removedParts([]postgres.Removal{
		segment(0, 10, 1, metadata.OfCompacted), segment(10, 20, 3, metadata.OfCompacted),
		segment(10, 20, 2, metadata.EndOfCopy), segment(20, 25, 4, metadata.OfCompacted),
	}) {
		for _, s := range part {
			got += fmt.Sprint(s.CreatedAt.Unix())
		}
		got += " "
	}
	if got != "34 12 " {
		t.Errorf("the parts are %q", got)
	}
}
