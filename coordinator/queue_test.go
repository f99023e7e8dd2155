package coordinator_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"varve/coordinator"
)

// A shard begins no write while its last one is under way: the earlier one could be stored last.
func TestAShardHasOneWriter(t *testing.T) {
	play(t, func(t *testing.T, h *hall) {
		written := make(chan struct{})
		var begun atomic.Int32
		h.drawer.onSave = func() {
			begun.Add(1)
			<-written
		}
		first := h.begin("a", 1)
		synctest.Wait()
		second := h.begin(neighbourOf("a"), 1)
		synctest.Wait()
		if n := begun.Load(); n != 1 {
			t.Errorf("%d writes are under way", n)
		}

		close(written)
		want(t, "the first addition", 1)(first.Wait(t.Context()))
		want(t, "the second addition", 1)(second.Wait(t.Context()))
	})
}

// neighbourOf returns another key of the same shard.
func neighbourOf(key string) string {
	for i := 0; ; i++ {
		if other := key + strconv.Itoa(i); coordinator.ShardOf(other) == coordinator.ShardOf(key) {
			return other
		}
	}
}
