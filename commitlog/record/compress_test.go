package record

import (
	"math"
	"runtime"
	"testing"
)

// TestRewriteReusesEncoders is not parallel: it counts the allocations of the process.
func TestRewriteReusesEncoders(t *testing.T) {
	b := sample(None, 70)
	for _, codec := range []Codec{Gzip, Zstd} {
		least := uint64(math.MaxUint64) // a pool may drop an encoder at any time
		for range 50 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			must(Rewrite(b, codec))
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		if least > 4*uint64(len(b)) {
			t.Errorf("%v: %d bytes allocated for a batch of %d", codec, least, len(b))
		}
	}
}
