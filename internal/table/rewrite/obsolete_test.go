package rewrite

import (
	"slices"
	"testing"

	"varve/internal/table"
)

func TestTombstonesExpireOnceAllPartitionsHaveCaughtUp(t *testing.T) {
	t.Parallel()
	var e expiry
	removed := []table.Range{{Partition: 1, End: 100}}
	step := func(old int64, known bool, offsets, visibleEnd int64, want []table.Range) {
		t.Helper()
		e.advance([]table.Range{{End: old}}, &table.Status{Known: known, Partitions: []table.PartitionStatus{
			{Offsets: 50, VisibleEnd: 50}, {Partition: 1, Offsets: offsets, VisibleEnd: visibleEnd}}}, removed)
		if !slices.Equal(e.expired, want) {
			t.Fatalf("%v have expired, want %v", e.expired, want)
		}
	}
	step(10, false, 5, 105, nil)
	step(10, true, 8, 105, nil)
	step(20, true, 12, 108, []table.Range{{End: 10}}) // a busy partition is always behind its end
	step(20, true, 12, 112, []table.Range{{End: 20}})
}
