package reader

import (
	"sync"
	"time"

	"varve/internal/base/lru"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/cache"
	"varve/tiering/internal/segment"
)

// chunkKey names a chunk of one upload attempt: what it holds never changes.
type chunkKey = cache.Key

const (
	// defaultWantedFor is how long after its last use a chunk that nobody has read to its end keeps
	// its place.
	defaultWantedFor = 500 * time.Millisecond
	// maxRenewals is how many times that long a reader can keep a chunk for whose memory others wait.
	maxRenewals = 4
	// maxCopyRoom bounds the memory that is set aside for copies.
	maxCopyRoom = 64 << 20
)

// A chunkCache accounts for the reader's memory: chunks on their way (admission.go), chunks in
// memory, and unsent responses.
//
// A consumer that has a chunk fetched comes back for it, and reads in order. So a chunk is wanted
// until somebody has read it to its end, and does not give way to a new one meanwhile. Otherwise many
// consumers would push out each other's chunks, and fetch each several times to read it once.
//
// A response pins the chunks that it points into. Clients may stall, so only about half of the room
// can be pinned. Further responses are copies, which get smaller the more of them are unsent.
//
// Buffers are never reused, so whoever has an entry may read it even after its eviction.
type chunkCache struct {
	room, copyRoom int64 // bytes for chunks and for copies: together the capacity
	maxLoading     int64 // bytes of room
	wantedFor      time.Duration
	throttle       objstore.Throttle

	mu struct {
		sync.Mutex
		entries map[chunkKey]*entry
		// An entry without pins is in one of these. Overdue ones have used up their renewals.
		wanted, overdue, done entryList

		loading, pinned, copied int64 // bytes
		loads, copies           int
		released                chan struct{} // closed when a response is; nil: nobody waits for that

		queues    [classCount][]*load
		byClass   [classCount]int64 // bytes that are loading or wanted
		lastClass class             // of the last load that was admitted
	}
}

type entryList = lru.List[chunkKey, *entry]

// An entry is a chunk in memory. Its key, data and class never change; the rest is under the lock.
type entry struct {
	key   chunkKey
	data  []byte
	class class

	list            *entryList
	pins            int
	finished        bool
	firstRead, used time.Time
}

func (e *entry) size() int64 { return int64(len(e.data)) }

func newChunkCache(capacity int64) *chunkCache {
	capacity = max(capacity, 4*segment.ChunkTarget)
	copyRoom := min(capacity/4, maxCopyRoom)
	c := &chunkCache{room: capacity - copyRoom, copyRoom: copyRoom, maxLoading: capacity / 2,
		wantedFor: defaultWantedFor}
	c.mu.entries = map[chunkKey]*entry{}
	return c
}

// get returns a chunk, or nil.
func (c *chunkCache) get(k chunkKey) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries[k]
	if e != nil {
		if e.firstRead.IsZero() {
			e.firstRead = time.Now()
		}
		c.unlinkLocked(e)
		c.linkLocked(e)
	}
	return e
}

// has reports whether a chunk is there, which is no use of it.
func (c *chunkCache) has(k chunkKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.entries[k] != nil
}

// finished notes that a reader has read a chunk to its end.
func (c *chunkCache) finished(k chunkKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.mu.entries[k]; e != nil {
		c.unlinkLocked(e)
		e.finished = true
		c.linkLocked(e)
		c.admitLocked()
	}
}

// linkLocked puts e into the account that its state calls for, as just used.
func (c *chunkCache) linkLocked(e *entry) {
	m := &c.mu
	e.used = time.Now()
	switch {
	case e.pins > 0:
		m.pinned += e.size()
		return
	case e.finished:
		e.list = &m.done
	case !e.firstRead.IsZero() && e.used.Sub(e.firstRead) > maxRenewals*c.wantedFor:
		e.list = &m.overdue
	default:
		e.list = &m.wanted
		m.byClass[e.class] += e.size()
	}
	e.list.Put(e.key, e, e.size())
}

// unlinkLocked undoes linkLocked.
func (c *chunkCache) unlinkLocked(e *entry) {
	if e.pins > 0 {
		c.mu.pinned -= e.size()
		return
	}
	if e.list == &c.mu.wanted {
		c.mu.byClass[e.class] -= e.size()
	}
	e.list.Remove(e.key)
}

// makeRoomLocked evicts chunks until n more bytes fit, and reports whether they do. A chunk that is
// larger than all the room fits alone. Otherwise its reader would wait for ever.
func (c *chunkCache) makeRoomLocked(n int64) bool {
	m := &c.mu
	for m.loading+m.pinned+m.wanted.Weight()+m.overdue.Weight()+m.done.Weight()+min(n, c.room) > c.room {
		_, e, ok := m.done.Oldest()
		if !ok {
			if _, e, ok = m.wanted.Oldest(); !ok || time.Since(e.used) < c.wantedFor {
				_, e, ok = m.overdue.Oldest()
			}
		}
		if !ok {
			return false
		}
		c.unlinkLocked(e)
		delete(m.entries, e.key)
	}
	return true
}

// pin keeps e in memory until unpin. It returns false if too much is pinned, or e was evicted.
func (c *chunkCache) pin(e *entry, by class) bool {
	// A copy is at least one batch, so slow consumers of large batches can use up the room for copies.
	// Fast ones must not wait for them.
	limit := c.room / 2
	if by == classFast {
		limit += c.room / 8
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if m := &c.mu; m.entries[e.key] != e || e.pins == 0 && m.pinned > 0 && m.pinned+e.size() > limit {
		return false
	}
	c.unlinkLocked(e)
	e.pins++
	c.linkLocked(e)
	return true
}

func (c *chunkCache) unpin(entries []*entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		c.unlinkLocked(e)
		e.pins--
		c.linkLocked(e)
	}
	c.wakeLocked()
	c.admitLocked()
}

// reserveCopy reserves between minBytes and maxBytes until releaseCopy, or returns when to try again.
func (c *chunkCache) reserveCopy(minBytes, maxBytes int) (size int, wait <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &c.mu

	// The sum of these shares grows with the logarithm of their number: over 2,000 fit.
	share := min(c.copyRoom/int64(5*(m.copies+16)), c.copyRoom-m.copied)
	size = max(minBytes, min(maxBytes, int(share)))
	if m.copied+int64(size) <= c.copyRoom {
		m.copies++
		m.copied += int64(size)
		return size, nil
	}

	if m.released == nil {
		m.released = make(chan struct{})
	}
	wait = m.released
	if m.pinned == 0 { // the last response was released since pin failed
		c.wakeLocked()
	}
	return 0, wait
}

func (c *chunkCache) releaseCopy(size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.copies--
	c.mu.copied -= int64(size)
	c.wakeLocked()
}

func (c *chunkCache) wakeLocked() {
	if c.mu.released != nil {
		close(c.mu.released)
		c.mu.released = nil
	}
}

// keyOf returns the name in the caches of chunk i of b, which is the bundle of row. All who share a
// chunk use the same name. The last one of a part has its own, for it may have fewer bytes.
func keyOf(b *segment.Bundle, row *metadata.RemoteSegment, i int) chunkKey {
	if segment.EndsPart(b, row, i) {
		return chunkKey{Segment: row.ID, Chunk: i}
	}
	return chunkKey{Segment: row.Objects().ID, Chunk: i}
}
