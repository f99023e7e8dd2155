package reader

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"varve/commitlog"
	"varve/internal/base/wait"
	"varve/internal/bucket/objstore"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// lineRate is what all fast consumers together can take.
const lineRate = 820e6

// TestReplayFromADistantStore: consumers get most of what they can take, in equal shares, and no
// chunk is fetched twice. The cases take turns because of their memory.
func TestReplayFromADistantStore(t *testing.T) {
	testenv.NoRace(t)
	for _, c := range []struct{ partitions, segmentChunks, mebibytes int64 }{
		{1, 96, 256}, {1, 1, 256}, {8, 8, 256}, {64, 96, 512}, {64, 96, 128},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			if c.partitions > 8 {
				testenv.All(t)
			}
			synctest.Test(t, func(t *testing.T) {
				s := newSim(t, c.mebibytes<<20, c.segmentChunks)
				chunks := simChunks / c.partitions
				rates := make([]float64, c.partitions)
				var all sync.WaitGroup
				for i := range rates {
					all.Go(func() { rates[i] = s.consume(i, chunks, lineRate/float64(min(c.partitions, 8))) })
				}
				all.Wait()

				total := slices.Min(rates) * float64(c.partitions)
				spread := slices.Max(rates) / slices.Min(rates)
				t.Logf("%.0f MB/s, spread %.2f, %d GETs", total, spread, s.gets.Load())

				// The fewer chunks each has, the more it counts who was first in the queue.
				if total < 0.6*lineRate/1e6 || spread > 1+10/float64(chunks) {
					t.Error("too slow, or unfair")
				}
				if c.partitions == 1 && s.fetched.Load() != simChunks*chunkBytes {
					t.Errorf("%d bytes were fetched", s.fetched.Load())
				}
			})
		})
	}
}

// TestOneConsumerOfManyPartitions: each response has all partitions that are ready. The memory has
// no room for a chunk of each, and yet they do not push each other out.
func TestOneConsumerOfManyPartitions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 128<<20, simChunks)
		var offsets [64]int64
		began, total := time.Now(), 0
		for total < 640<<20 {
			var response [len(offsets)]commitlog.Slice
			size := 0
			for i := range offsets {
				response[i], offsets[i], _, _ = s.try(i, offsets[i])
				size += response[i].Bytes
			}
			wait.Sleep(t.Context(), time.Millisecond+timeFor(size, lineRate))
			for i := range response {
				response[i].Release()
			}
			total += size
		}
		t.Logf("%.0f MB/s", float64(total)/1e6/time.Since(began).Seconds())
		if s.fetched.Load() > int64(total)+s.r.chunks.room || slices.Min(offsets[:]) == 0 {
			t.Errorf("%d bytes were fetched for %d, up to %v", s.fetched.Load(), total, offsets)
		}
	})
}

func TestASlowConsumerGetsASmallWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1<<30, 96)
		if rate := s.consume(0, 8, 2e6); rate < 1.9 || s.fetched.Load() > 9*chunkBytes {
			t.Errorf("%.2f MB/s, and %d chunks were fetched for 8", rate, s.fetched.Load()/chunkBytes)
		}
	})
}

// TestSeeksWithoutBlocks: a seek takes little more than one request, a straggler is not waited for, and nothing
// is read ahead.
func TestSeeksWithoutBlocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 128<<20, simChunks)
		s.lacksBlocks = true
		s.seek(0)
		var times []time.Duration
		for i := range int64(20) {
			times = append(times, s.seek(100-2*i))
		}
		slices.Sort(times)
		t.Logf("median %s, max %s", times[10], times[19])
		if times[10] > 40*time.Millisecond || times[19] > 4*simLatency || s.fetched.Load() != 21*chunkBytes {
			t.Errorf("%v, %d bytes", times, s.fetched.Load())
		}

		// The CRC of a batch does not cover its offset.
		s.damaged.Store(chunkBytes + 100*int64(len(simBatch)) + 7)
		if _, _, err := s.read(0, chunkBatches+100); !errors.Is(err, objstore.ErrChecksum) {
			t.Errorf("a damaged offset: %v", err)
		}
	})
}

func TestASlowBodyIsResumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 0, simChunks)
		s.lacksBlocks = true
		s.speed = func(n int64) (time.Duration, float64) {
			if n == 12 {
				return simLatency, 2e6
			}
			return simLatency, simBandwidth
		}
		s.seek(0)
		s.seek(2)
		if s.gets.Load() != 1+2*seekRanges+1 || s.fetched.Load() != 2*chunkBytes {
			t.Errorf("%d GETs with %d bytes", s.gets.Load(), s.fetched.Load())
		}
	})
}

// TestHedgesAreBounded: the store becomes slow for all requests.
func TestHedgesAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 0, simChunks)
		s.lacksBlocks = true
		s.seek(0)
		s.speed = func(int64) (time.Duration, float64) { return time.Second, simBandwidth }
		s.gets.Store(0)
		var all sync.WaitGroup
		for i := range int64(5) {
			all.Go(func() { s.seek(1 + i) })
		}
		all.Wait()
		if got := s.gets.Load(); got != 5*seekRanges+hedgeBurst {
			t.Errorf("%d GETs", got)
		}
	})
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestStalledConsumers: hundreds of unsent responses, each of another chunk, stay within the memory,
// and a fast consumer goes on beside them. It measures the heap, so it runs alone.
func TestStalledConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memory = 128 << 20
		before := liveHeap()
		s := newSim(t, memory, simChunks)
		unsent := make([]commitlog.Slice, 200)
		var all sync.WaitGroup
		for i := range unsent {
			all.Go(func() { unsent[i], _, _ = s.read(1+i, 0) })
		}
		all.Wait()
		wait.Sleep(t.Context(), time.Second)

		rate := s.consume(0, 32, lineRate)
		heap := liveHeap() - before
		t.Logf("%.0f MB/s, %d MiB", rate, heap>>20)
		if rate < 100 || heap > memory {
			t.Error("too slow, or too much memory")
		}
		for i := range unsent {
			if unsent[i].Bytes < len(simBatch) {
				t.Errorf("consumer %d got no batch", i)
			}
			unsent[i].Release()
		}
		s.r.Close()
		if m := &s.r.chunks.mu; m.pinned != 0 || m.copied != 0 || m.copies != 0 {
			t.Errorf("%d bytes stay pinned and %d copied", m.pinned, m.copied)
		}
	})
}

// TestSlowConsumers: while hundreds queue for memory, a fast one has its share.
func TestSlowConsumers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 128<<20, simChunks)
		var slow sync.WaitGroup
		t.Cleanup(func() { s.r.cancel(); slow.Wait() })
		for i := range 200 {
			slow.Go(func() {
				wait.Sleep(t.Context(), 100*time.Millisecond)
				s.consume(1+i, simChunks, 100e3)
			})
		}
		rate := s.consume(0, 96, lineRate)
		if t.Logf("%.0f MB/s", rate); rate < 100 {
			t.Error("too slow")
		}
	})
}

// TestFetchRate: the limit holds for consumers but not for searches, and a change frees who waits.
func TestFetchRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 0, simChunks)
		s.rate.Store(5e6)
		if rate := s.consume(0, 24, lineRate); rate < 4.5 || rate > 5.5 {
			t.Errorf("%.1f MB/s", rate)
		}

		s.rate.Store(1)
		time.AfterFunc(time.Minute, func() { s.rate.Store(math.MaxInt64) })
		_, found, err := s.r.OffsetForTimestamp(t.Context(), metadata.TopicPartition{Partition: 1}, 1000, 0)
		if !found || s.rate.Load() != 1 {
			t.Errorf("the search has waited or failed: %v", err)
		}
		if took := s.seek(100); took.Round(time.Second) != time.Minute {
			t.Errorf("the consumer has waited for %s", took)
		}
	})
}
