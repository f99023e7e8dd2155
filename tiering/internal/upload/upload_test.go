package upload

import (
	"testing"

	"varve/commitlog"
	"varve/replica"
)

func TestNextUpload(t *testing.T) {
	t.Parallel()
	local := []commitlog.SegmentInfo{{BaseOffset: 0, EndOffset: 100, Sealed: true},
		{BaseOffset: 100, EndOffset: 200, Sealed: true}, {BaseOffset: 200, EndOffset: 250}}
	for _, c := range []struct {
		tiered, start, stable, base, from int64
		ok                                bool
	}{{0, 0, 250, 0, 0, true}, {100, 0, 250, 100, 100, true}, {200, 0, 250, 200, 200, false},
		{100, 0, 199, 100, 100, false}, {0, 0, 99, 0, 0, false}, {50, 0, 250, 0, 50, true},
		{0, 100, 250, 100, 100, true}, {0, 99, 250, 0, 0, true}} {
		s, from, ok := NextUpload(local, c.tiered, replica.Offsets{LogStart: c.start, LastStable: c.stable}, 0)
		if ok != c.ok || s.BaseOffset != c.base || from != c.from {
			t.Errorf("tiered to %d, log start %d, stable to %d: [%d, %d) from %d on, %v", c.tiered, c.start, c.stable,
				s.BaseOffset, s.EndOffset, from, ok)
		}
	}
}
