package reader

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/wait"
	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/tiering/cache"
)

const (
	// The shares of history in memory budgets of 512 MiB and 4 GiB.
	smallMemory, largeMemory = 128 << 20, 1 << 30
	// maxRatio bounds the downloaded bytes for each one replayed.
	maxRatio = 1.15
	// The defaults of Java's consumer.
	fetchMaxWait, fetchMaxBytes, partitionMaxBytes = 500 * time.Millisecond, 50 << 20, 1 << 20
)

// A client is a consumer on one connection, which fetches as Kafka's clients do.
type client struct {
	s      *sim
	closed chan struct{}
	order  []int32 // the partitions that it has yet to finish; those with records go last
	next   map[int32]int64
	end    int64
}

// newClient returns one that reads the first chunks of count partitions, from the number first on.
func (s *sim) newClient(first, count int, chunks int64) *client {
	c := &client{s: s, closed: make(chan struct{}), next: map[int32]int64{}, end: chunks * chunkBatches}
	for i := range count {
		c.order = append(c.order, int32(first+i))
	}
	return c
}

// A part is what a response has of one partition.
type part struct {
	partition int32
	bytes     int
}

// fetch asks for the partitions that are named, or all. Like a broker, it responds as soon as one has records.
func (c *client) fetch(isNamed func(int32) bool) []part {
	timeout := time.After(fetchMaxWait)
	for {
		parts, waits := c.read(isNamed)
		if len(parts) > 0 {
			return parts
		}

		woken, done := make(chan struct{}), make(chan struct{})
		wake := sync.OnceFunc(func() { close(woken) })
		for ready := range waits {
			go func() {
				select {
				case <-ready:
					wake()
				case <-done:
				}
			}()
		}
		select {
		case <-woken:
			close(done)
		case <-timeout:
			close(done)
			return nil
		}
	}
}

func (c *client) read(isNamed func(int32) bool) (parts []part, waits map[<-chan struct{}]bool) {
	waits = map[<-chan struct{}]bool{}
	var response []commitlog.Slice
	var first, last []int32
	left := fetchMaxBytes
	for _, p := range c.order {
		if left < partitionMaxBytes || isNamed != nil && !isNamed(p) {
			first = append(first, p)
			continue
		}
		got, ready, err := c.s.r.ReadFor(c.closed, metadata.TopicPartition{Partition: p}, c.next[p], c.end,
			partitionMaxBytes, len(parts) == 0)
		if err != nil {
			c.s.t.Error(err)
		}
		if got.Bytes == 0 {
			waits[ready] = true
			first = append(first, p)
			continue
		}

		response = append(response, got)
		parts = append(parts, part{p, got.Bytes})
		left -= got.Bytes
		c.take(p, got)
		if c.next[p] < c.end {
			last = append(last, p)
		}
	}

	c.order = append(first, last...)
	if len(parts) > 0 {
		wait.Sleep(c.s.t.Context(), timeFor(fetchMaxBytes-left, lineRate))
	}
	for i := range response {
		response[i].Release()
	}
	return parts, waits
}

func (c *client) take(p int32, got commitlog.Slice) {
	for _, piece := range got.Pieces {
		for b, rest, err := record.Split(piece.Mem); err == nil; b, rest, err = record.Split(rest) {
			if b.BaseOffset() != c.next[p] {
				c.s.t.Errorf("partition %d: offset %d in place of %d", p, b.BaseOffset(), c.next[p])
			}
			c.next[p]++
		}
	}
}

func sizeOf(parts []part) (bytes int) {
	for _, p := range parts {
		bytes += p.bytes
	}
	return bytes
}

// atRate works on each response before it fetches again, as Java's consumer does since 4.0.
func atRate(rate float64) func(*client) {
	return func(c *client) {
		for len(c.order) > 0 {
			wait.Sleep(c.s.t.Context(), timeFor(sizeOf(c.fetch(nil)), rate))
		}
	}
}

// buffering goes on fetching while it works, but leaves out the partitions of which it has records, as earlier ones do.
func buffering(rate float64) func(*client) {
	return func(c *client) {
		bufferedUntil := map[int32]time.Time{}
		busyUntil := time.Now()
		for len(c.order) > 0 {
			now := time.Now()
			isNamed := func(p int32) bool { return !now.Before(bufferedUntil[p]) }
			if !slices.ContainsFunc(c.order, isNamed) {
				wait.Sleep(c.s.t.Context(), 10*time.Millisecond)
				continue
			}

			for _, got := range c.fetch(isNamed) {
				if busyUntil.Before(time.Now()) {
					busyUntil = time.Now()
				}
				busyUntil = busyUntil.Add(timeFor(got.bytes, rate))
				bufferedUntil[got.partition] = busyUntil
			}
		}
		wait.Sleep(c.s.t.Context(), time.Until(busyUntil))
	}
}

// underQuota is at line rate until it has used up ten seconds of its quota, and is throttled from then on.
func underQuota(rate float64) func(*client) {
	return func(c *client) {
		paidUntil := time.Now().Add(-10 * time.Second)
		for len(c.order) > 0 {
			paidUntil = paidUntil.Add(timeFor(sizeOf(c.fetch(nil)), rate))
			wait.Sleep(c.s.t.Context(), time.Until(paidUntil))
		}
	}
}

// addDisk gives the reader a disk cache of the default size. It comes before the first read.
func (s *sim) addDisk() {
	disk, err := cache.Open(s.t.TempDir(), cache.Options{Capacity: 1 << 30})
	if err != nil {
		s.t.Fatal(err)
	}
	s.r.cfg.Disk, s.r.chunks.hasDisk = disk, true
	s.t.Cleanup(func() {
		s.r.Close()
		disk.Close()
	})
}

// wantOnce closes the clients. It wants about so many chunks to have been downloaded, and none to be held.
func (s *sim) wantOnce(chunks int64, clients ...*client) {
	s.t.Helper()
	for _, c := range clients {
		close(c.closed)
	}
	wait.Sleep(s.t.Context(), stallTime/2)

	ratio := float64(s.fetched.Load()) / float64(chunks*chunkBytes)
	s.t.Logf("%.2f bytes downloaded for each, %d GETs for %d chunks", ratio, s.gets.Load(), chunks)
	if ratio > maxRatio {
		s.t.Error("too much was downloaded")
	}

	m := &s.r.chunks.mu
	m.Lock()
	defer m.Unlock()
	s.r.chunks.sweepLocked(time.Now())
	if m.held != 0 || m.holders != 0 || len(m.consumers) != 0 || m.wanted.Len()+m.overdue.Len() != 0 {
		s.t.Errorf("%d of %d consumers still hold %d bytes", m.holders, len(m.consumers), m.held)
	}
}

// TestEachByteIsDownloadedOnce: at any speed, and with any number of partitions. The consumers wait for little but
// their own work. The cases take turns because of their memory.
func TestEachByteIsDownloadedOnce(t *testing.T) {
	testenv.NoRace(t)
	styles := []struct {
		name    string
		clients int
		rate    float64 // of each, in bytes per second; 0: not checked
		consume func(*client)
	}{
		{"line rate", 1, 0, atRate(math.Inf(1))},
		{"3 MB a second", 1, 3e6, atRate(3e6)},
		{"quota", 1, 3e6, underQuota(3e6)},
		{"buffering", 1, 3e6, buffering(3e6)},
		{"slow group", 10, 500e3, atRate(500e3)},
		{"slow buffering group", 10, 500e3, buffering(500e3)},
	}
	for _, topic := range []struct {
		partitions     int
		chunks, memory int64
		hasDisk        bool
	}{
		{100, 1, smallMemory, false}, {100, 1, smallMemory, true}, {100, 3, smallMemory, false},
		{10, 10, smallMemory, false}, {1000, 1, smallMemory, false}, {1000, 1, smallMemory, true},
		{10, 30, largeMemory, false}, {100, 3, largeMemory, false}, {1000, 1, largeMemory, false},
	} {
		for _, style := range styles {
			t.Run(fmt.Sprintf("%+v/%s", topic, style.name), func(t *testing.T) {
				chunks := int64(topic.partitions) * topic.chunks
				if chunks > 100 {
					testenv.All(t)
				} else if topic.hasDisk || topic.partitions < 100 {
					testenv.CI(t)
				}

				synctest.Test(t, func(t *testing.T) {
					s := newSim(t, topic.memory, simChunks)
					if topic.hasDisk {
						s.addDisk()
					}
					began := time.Now()
					clients := s.runGroup(style.clients, topic.partitions, topic.chunks, style.consume)

					rate := float64(chunks*chunkBytes) / time.Since(began).Seconds()
					t.Logf("%.1f MB/s", rate/1e6)
					if rate < max(0.8*style.rate*float64(style.clients), 1) || style.rate == 0 && rate < lineRate/3 {
						t.Error("too slow")
					}
					s.wantOnce(chunks, clients...)
					if onDisk := s.r.cfg.Disk.Bytes(); onDisk > 15*int64(style.clients)*chunkBytes {
						t.Errorf("%d chunks have gone to the disk", onDisk/chunkBytes)
					}
				})
			})
		}
	}
}

// runGroup has members share partitions, begin shortly after each other, and read to the end.
func (s *sim) runGroup(members, partitions int, chunks int64, consume func(*client)) (clients []*client) {
	var group sync.WaitGroup
	for i := range members {
		c := s.newClient(i*partitions/members, partitions/members, chunks)
		clients = append(clients, c)
		group.Go(func() {
			wait.Sleep(s.t.Context(), time.Duration(i)*100*time.Millisecond)
			consume(c)
		})
	}
	group.Wait()
	return clients
}

// fetchSome fetches until it has got records so many times.
func (c *client) fetchSome(responses int) {
	for responses > 0 {
		if len(c.fetch(nil)) > 0 {
			responses--
		}
	}
}

// fill has a client of 100 partitions take all that one consumer may hold.
func (s *sim) fill() *client {
	c := s.newClient(0, 100, 1)
	c.fetchSome(12)
	wait.Sleep(s.t.Context(), time.Second)
	return c
}

func TestNoConsumerHoldsUpAFirstRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, smallMemory, simChunks)
		s.speed = func(int64) (time.Duration, float64) { return simLatency, simBandwidth }
		slow := s.fill()

		other := s.newClient(100, 1, 1)
		began := time.Now()
		other.fetchSome(1)
		if took := time.Since(began); took > 3*simLatency { // the table, and the chunk
			t.Errorf("the first record took %s", took)
		}

		atRate(3e6)(slow)
		s.wantOnce(101, slow, other)
		if s.fetched.Load() != 100*chunkBytes+blockBytes {
			t.Error("a chunk has given way")
		}
	})
}

func TestAnotherMemberGoesOnInTheChunksOfOneThatHasLeft(t *testing.T) {
	testenv.NoRace(t)
	testenv.CI(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, smallMemory, simChunks)
		s.addDisk()
		left := s.fill()
		close(left.closed)

		next := s.newClient(0, 0, 1)
		next.order, next.next = slices.Clone(left.order), left.next
		atRate(3e6)(next)
		s.wantOnce(100, next)
		if s.fetched.Load() != 100*chunkBytes {
			t.Error("a chunk was downloaded again")
		}
	})
}

func TestTheChunksOfAStalledConsumerGoToTheDisk(t *testing.T) {
	testenv.NoRace(t)
	testenv.CI(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, smallMemory, simChunks)
		s.addDisk()
		stalled := s.fill()
		wait.Sleep(t.Context(), stallTime)

		other := s.newClient(100, 1, 60)
		began := time.Now()
		atRate(math.Inf(1))(other)
		rate := float64(60*chunkBytes) / time.Since(began).Seconds()
		if rate < lineRate/3 || s.r.cfg.Disk.Bytes() == 0 {
			t.Errorf("%.0f MB/s beside a stalled consumer, and %d bytes on the disk", rate/1e6, s.r.cfg.Disk.Bytes())
		}

		atRate(3e6)(stalled)
		s.wantOnce(160, stalled, other)
		if s.fetched.Load() != 160*chunkBytes {
			t.Error("chunks were downloaded again")
		}
	})
}

// A join needs the first records of all its partitions, and pauses each one of which it has some.
func TestPausedPartitionsDoNotStarveTheOthers(t *testing.T) {
	t.Parallel()
	for hasDisk, limit := range map[bool]time.Duration{false: 3 * pauseTime, true: pauseTime} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, smallMemory, simChunks)
			if hasDisk {
				s.addDisk()
			}
			c := s.newClient(0, 40, 1)
			began := time.Now()
			for len(c.next) < 40 && time.Since(began) < time.Minute {
				c.fetch(func(p int32) bool { return c.next[p] == 0 })
			}
			if took := time.Since(began); took > limit {
				t.Errorf("with a disk cache: %v: %d partitions had records after %s", hasDisk, len(c.next), took)
			}
			s.wantOnce(40, c)
		})
	}
}

func TestOtherPartitionsOfAConsumerGetFreeMemoryAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, largeMemory, simChunks)
		c := s.newClient(0, 10, 1)
		for len(c.next) < 10 {
			c.fetch(func(p int32) bool { return c.next[p] == 0 })
		}
		wait.Sleep(t.Context(), stallTime/2)

		c.order = []int32{10}
		began := time.Now()
		c.fetchSome(1)
		if took := time.Since(began); took > time.Second {
			t.Errorf("the first record of another partition took %s", took)
		}
	})
}

func TestNothingIsDownloadedForAConsumerThatHasGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, smallMemory, simChunks)
		glance := s.newClient(0, 100, 1)
		glance.fetchSome(1)
		s.wantOnce(2*baseChunks, glance) // each first chunk admits another
	})

	// The limit on reads keeps a load in its queue.
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, smallMemory, simChunks)
		s.lacksBlocks = true
		s.rate.Store(1e6)
		first, queued := s.newClient(0, 1, 1), s.newClient(1, 1, 1)
		first.fetchSome(1)
		if parts := queued.fetch(nil); parts != nil {
			t.Fatalf("the limit has admitted %v", parts)
		}
		s.wantOnce(1, first, queued)
	})
}

func TestTheLimitOnReadsCountsStoredBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const stored = 100e3
		c := newChunkCache(largeMemory)
		c.throttle.Rate = func() int64 { return stored }
		began := time.Now()
		for i := range 12 {
			l := &load{key: chunkNo(i), size: chunkBytes + stored, compressed: stored, class: classSlow}
			c.enqueue(l)
			c.await(t.Context(), l)
			c.complete(l, nil)
		}
		if took := time.Since(began).Round(time.Second); took != 10*time.Second { // the first two are on credit
			t.Errorf("12 chunks took %s", took)
		}
	})
}

func TestARepeatedSearchSendsNoRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 0, simChunks) // fewer chunks than partitions
		s.lacksBlocks = true
		search := func(timestamp, from int64) (gets int64) {
			before := s.gets.Load()
			for p := range int32(20) {
				tp := metadata.TopicPartition{Partition: p}
				at, found, err := s.r.OffsetForTimestamp(t.Context(), tp, timestamp, from)
				if err != nil || found != (timestamp <= 1000) || found && (at.Offset != from || at.Timestamp != 1000) {
					t.Errorf("time %d from %d: %+v, %v, %v", timestamp, from, at, found, err)
				}
			}
			return s.gets.Load() - before
		}

		if search(1000, 0) == 0 || search(1000, 7) == 0 {
			t.Error("a first search has sent no request")
		}
		if gets := search(1000, 0) + search(1000, 7) + search(5, 0) + search(1001, 0); gets != 0 {
			t.Errorf("%d GETs", gets)
		}
	})
}
