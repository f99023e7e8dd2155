package cache_test

import (
	"testing"

	"varve/tiering/cache"
)

// TestOnlyAReplayThatFitsIsKept: the cache holds three chunks, and each replay runs twice.
func TestOnlyAReplayThatFitsIsKept(t *testing.T) {
	t.Parallel()
	for length, want := range map[int]int64{3: 3 * chunk, 4: 0} {
		d := open(t, t.TempDir(), nil)
		for n := range 2 * length {
			d.OfferReplayed(cache.Key{Segment: segment, Chunk: n % length}, content(n%length))
		}
		d.Close()
		if got := d.Bytes(); got != want {
			t.Errorf("of %d chunks, %d bytes are kept, want %d", length, got, want)
		}
	}
}
