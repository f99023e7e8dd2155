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
	// its place, even if there are more consumers than chunks.
	defaultWantedFor = 500 * time.Millisecond
	// maxRenewals is how many times that long a reader can keep a chunk for whose memory others wait.
	maxRenewals = 4
	// maxAbandonedTime is after how long nobody is expected back for a chunk: the default max.poll.interval.ms.
	maxAbandonedTime = 5 * time.Minute
	// maxCopyRoom bounds the memory that is set aside for copies.
	maxCopyRoom = 64 << 20
)

// A chunkCache accounts for the reader's memory: chunks on their way (admission.go), chunks in
// memory, and unsent responses.
//
// A consumer that has a chunk fetched comes back for it, and reads in order. So a chunk is wanted
// until somebody has read it to its end, or its consumer has abandoned it (consumers.go). It gives way
// only to a load that cannot wait, if no other chunk is left.
//
// A response pins the chunks that it points into. Clients may stall, so only about half of the room
// can be pinned. Further responses are copies, which get smaller the more of them are unsent.
//
// Buffers are never reused, so whoever has an entry may read it even after its eviction.
type chunkCache struct {
	room, copyRoom int64 // bytes for chunks and for copies: together the capacity
	maxLoading     int64 // bytes of room
	wantedFor      time.Duration
	hasDisk        bool // a disk cache takes the unread chunks that give way
	throttle       objstore.Throttle

	mu struct {
		sync.Mutex
		entries map[chunkKey]*entry
		// An entry without pins is in one of these. Overdue ones have used up their renewals.
		wanted, overdue, abandoned, done entryList

		loading, pinned, copied int64         // bytes
		loads, searches, copies int           // searches are among the loads
		released                chan struct{} // closed when a response is; nil: nobody waits for that

		queues    [classCount][]*load
		byClass   [classCount]int64 // bytes that are loading or wanted
		lastClass class             // of the last load that was admitted
		retry     chan struct{}     // see retryLater; nil: nobody waits for that

		consumers map[consumerID]*consumer
		held      int64 // bytes of all claims
		holders   int   // consumers that hold some
		swept     time.Time
	}
}

type entryList = lru.List[chunkKey, *entry]

// An entry is a chunk in memory. The fields of its first paragraph never change; the rest is under the lock.
type entry struct {
	key            chunkKey
	data           []byte
	class          class
	diskGeneration int64 // see cache.Disk.Keep

	claim               *claim // nil: none
	list                *entryList
	pins                int
	finished, abandoned bool
	firstRead, used     time.Time
}

func (e *entry) size() int64 { return int64(len(e.data)) }

func newChunkCache(capacity int64) *chunkCache {
	capacity = max(capacity, 4*segment.ChunkTarget)
	copyRoom := min(capacity/4, maxCopyRoom)
	c := &chunkCache{room: capacity - copyRoom, copyRoom: copyRoom, maxLoading: capacity / 2,
		wantedFor: defaultWantedFor}
	c.mu.entries = map[chunkKey]*entry{}
	c.mu.consumers = map[consumerID]*consumer{}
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
		c.finishLocked(e)
	}
}

func (c *chunkCache) finishLocked(e *entry) {
	c.unlinkLocked(e)
	c.releaseLocked(e)
	e.finished = true
	c.linkLocked(e)
	c.admitLocked()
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
	case e.abandoned:
		e.list = &m.abandoned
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

// neededLocked returns the bytes of room that are neither free nor taken by chunks that may go at any time.
func (c *chunkCache) neededLocked() int64 {
	return c.mu.loading + c.mu.pinned + c.mu.wanted.Weight() + c.mu.overdue.Weight()
}

// makeRoomLocked evicts chunks until l fits, and reports whether it does. A chunk that is
// larger than all the room fits alone. Otherwise its reader would wait for ever.
func (c *chunkCache) makeRoomLocked(l *load) bool {
	m := &c.mu
	for c.neededLocked()+m.abandoned.Weight()+m.done.Weight()+min(l.size, c.room) > c.room {
		e := c.victimLocked(l)
		if e == nil {
			return false
		}
		c.unlinkLocked(e)
		c.releaseLocked(e)
		delete(m.entries, e.key)
		if c.hasDisk && !e.finished && time.Since(e.used) < maxAbandonedTime {
			l.displaced = append(l.displaced, e)
		}
	}
	return true
}

// victimLocked returns the next chunk that gives way to l, or nil.
func (c *chunkCache) victimLocked(l *load) *entry {
	m := &c.mu
	if _, e, ok := m.done.Oldest(); ok {
		return e
	}
	if _, e, ok := m.abandoned.Oldest(); ok {
		return e
	}

	// The chunk of another search is free in a moment.
	if l.class == classSearch && m.searches > 0 {
		return nil
	}
	if _, e, ok := m.wanted.Oldest(); ok && time.Since(e.used) >= c.wantedFor {
		return e
	}
	_, e, _ := m.overdue.Oldest()
	return e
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
