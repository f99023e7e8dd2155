package reader

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/test/testenv"
)

func chunkNo(i int) chunkKey { return chunkKey{Chunk: i} }

// put stores chunk i, and returns how long it has waited for its memory.
func put(t *testing.T, c *chunkCache, i int, size int64) time.Duration {
	began := time.Now()
	l := &load{key: chunkNo(i), size: size}
	c.enqueue(l)
	c.await(t.Context(), l)
	c.complete(l, make([]byte, size))
	return time.Since(began)
}

// TestChunkCacheKeepsWhatIsWanted: a chunk that has come is there until it has been read to its end;
// then the one that was used longest ago goes first. Without such a one a new chunk waits, until a
// reader has gone or has had its turn.
func TestChunkCacheKeepsWhatIsWanted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newChunkCache(0)
		size := c.room / 3
		for i := range 3 {
			put(t, c, i, size)
		}
		c.finished(chunkNo(1))
		c.finished(chunkNo(2))
		c.get(chunkNo(1))
		if put(t, c, 3, size) != 0 || !c.has(chunkNo(0)) || !c.has(chunkNo(1)) || c.has(chunkNo(2)) {
			t.Error("the wrong chunk gave way")
		}
		put(t, c, 4, size)
		if waited := put(t, c, 5, size); waited != defaultWantedFor || c.has(chunkNo(0)) {
			t.Errorf("a wanted chunk gave way after %s", waited)
		}

		put(t, c, 6, 2*c.room) // it is larger than the cache
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			for i := 0; i < 100 && c.get(chunkNo(6)) != nil; i++ {
				<-time.After(defaultWantedFor / 2)
			}
		}()
		if waited := put(t, c, 7, size); waited/defaultWantedFor != maxRenewals {
			t.Errorf("a chunk that is read slowly gave way after %s", waited)
		}
		<-gone
	})
}

// TestAResponseWaitsForMemory: neither a pin nor a copy fits until another response is released.
func TestAResponseWaitsForMemory(t *testing.T) {
	t.Parallel()
	c := newChunkCache(0)
	put(t, c, 0, c.room/2)
	put(t, c, 1, c.room/8)
	first, second := c.get(chunkNo(0)), c.get(chunkNo(1))
	if !c.pin(first, classSlow) || c.pin(second, classSlow) {
		t.Fatal("half of the room can be pinned")
	}

	if !c.pin(second, classFast) {
		t.Fatal("nothing is left for a fast consumer")
	}

	all := int(c.copyRoom)
	for _, release := range []func(){func() { c.releaseCopy(all) }, func() { c.unpin([]*entry{first}) }} {
		c.reserveCopy(all, all)
		_, wait := c.reserveCopy(1, 1)
		if wait == nil || isClosed(wait) {
			t.Fatal("there is room for another copy")
		}
		if release(); !isClosed(wait) {
			t.Error("the response is not woken")
		}
	}
}

// TestChunkCacheIsBounded: what is in memory and on its way is never more than the room, what is on
// its way never more than half of the capacity, and what is pinned stays.
func TestChunkCacheIsBounded(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	c := newChunkCache(64 << 20)
	c.wantedFor = 0
	data := make([]byte, 5<<20)
	var loads []*load
	var pins []*entry

	for i := range 10_000 {
		key := chunkNo(rnd.IntN(40))
		admitted := slices.IndexFunc(loads, func(l *load) bool { return isClosed(l.admitted) })
		switch e, step := c.get(key), rnd.IntN(5); {
		case step == 0 && admitted >= 0:
			c.complete(loads[admitted], data[:loads[admitted].size])
			loads = slices.Delete(loads, admitted, admitted+1)
		case step == 1 && len(pins) > 0:
			c.unpin(pins[:1])
			pins = pins[1:]
		case step == 2:
			c.finished(key)
		case e != nil && c.pin(e, classSlow):
			pins = append(pins, e)
		case e == nil && !slices.ContainsFunc(loads, func(l *load) bool { return l.key == key }):
			loads = append(loads, &load{key: key, size: 1 + rnd.Int64N(5<<20), class: class(rnd.IntN(3))})
			c.enqueue(loads[len(loads)-1])
		}

		used := c.mu.loading
		for _, e := range c.mu.entries {
			used += e.size()
		}
		evicted := slices.ContainsFunc(pins, func(e *entry) bool { return !c.has(e.key) })
		if used > c.room || c.mu.loading > 32<<20 || evicted {
			t.Fatalf("step %d: %d bytes, %d on their way; pinned and evicted: %v", i, used, c.mu.loading, evicted)
		}
	}
}
