package tiering_test

import (
	"fmt"
	"maps"
	"testing"

	"varve/tiering"
)

// TestALogComesBackWithoutAnIndex: nobody else reads the segment, so the download has to ask for its repair.
func TestALogComesBackWithoutAnIndex(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func([]byte) []byte{"missing": gone, "damaged": flipped} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startLedger(t, nil)
			for i := range 3 {
				l.put("value", fmt.Sprint(i))
				l.seal()
				l.runUntil(func() bool { return l.copied("uploaded") == int64(i+1) })
			}
			l.loseDisk()
			l.spoil(tiering.IdxKey(&l.live()[0]), damage)

			l.runUntil(func() bool { return l.partition.Offsets().LocalStart == 0 })
			if got := replayed(t, l.read(0, 3)); !maps.Equal(got, l.below(3)) {
				t.Errorf("the log says %v", got)
			}
		})
	}
}
