package tier

import (
	"testing"
	"time"

	"varve/tiering/internal/segment"
)

func TestDemandFollowsTheMeasuredCost(t *testing.T) {
	t.Parallel()
	var d demand
	var before time.Duration
	for _, c := range []struct {
		name     string
		effort   segment.Effort
		produced int64
		want     time.Duration // more than before
	}{
		{"nothing is measured", segment.Effort{}, 1e9, 10 * time.Second},
		{"the default level", segment.Effort{Default: 3 * time.Second, Bytes: 1e9}, 2e9, 3 * time.Second},
		{"a partition leaves", segment.Effort{Default: 3 * time.Second, Bytes: 1e9}, 1e9, 0},
		{"other data, at the fastest level",
			segment.Effort{Default: 3 * time.Second, Fastest: 18 * time.Second, Bytes: 4e9}, 2e9, 11 * time.Second},
	} {
		needed := d.note(c.effort, c.produced)
		if got := (needed - before).Round(time.Second); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
		before = needed
	}
}
