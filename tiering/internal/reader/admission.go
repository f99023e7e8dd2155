package reader

import (
	"cmp"
	"context"
	"time"
)

const (
	// maxLoads bounds the chunks on their way to memory, for all readers together.
	maxLoads = 32
	// admitInterval is how often waiting loads look for what time alone brings: chunks whose readers
	// have gone, and credit under the rate limit.
	admitInterval = 100 * time.Millisecond
	// One part in fastShare of the room is for fast consumers if they need it, whatever slow ones hold.
	fastShare = 4
)

// A class is a kind of reader. Each has its own queue for memory, and the one that has least goes
// first. So any number of slow consumers leaves a share to the fast ones, and the other way round.
type class int

const (
	classSearch class = iota // by timestamp; as in Kafka, the rate limit does not apply
	classSlow                // and consumers whose rate is not known yet
	classFast
	classCount
)

// A load is a chunk on its way to memory.
type load struct {
	key        chunkKey
	size       int64
	compressed int64 // the part of size that is needed only until the chunk is decompressed
	class      class
	onDisk     bool // it costs nothing under the rate limit

	claim          *claim // nil for a search
	isAhead        bool   // of the chunk that the consumer is at
	diskGeneration int64
	blocks         []Place // of the chunk, if they are known

	admitted chan struct{} // closed when it has its memory, or is dropped

	// These are set by then.
	dropped   bool     // its consumer has gone
	others    int      // loads that were under way
	displaced []*entry // unread chunks that have given way to it
	known     [][]byte // for each of blocks its bytes, or nil if they were not in memory
}

func (l *load) chunkBytes() int64 { return l.size - l.compressed }

// storedBytes returns how much the bucket sends for l.
func (l *load) storedBytes() int64 { return cmp.Or(l.compressed, l.size) }

// fitsNowLocked reports whether l would be admitted at once, without a wanted chunk giving way.
func (c *chunkCache) fitsNowLocked(l *load) bool {
	m := &c.mu
	for _, queue := range m.queues {
		if len(queue) > 0 {
			return false
		}
	}
	return m.loads < maxLoads && m.loading+l.size <= c.maxLoading && c.neededLocked()+l.size <= c.room &&
		!c.throttle.Exceeded()
}

// retryLater returns when a consumer asks again whose load was refused.
func (c *chunkCache) retryLater() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.retry == nil || isClosed(c.mu.retry) {
		retry := make(chan struct{})
		time.AfterFunc(admitInterval, func() { close(retry) })
		c.mu.retry = retry
	}
	return c.mu.retry
}

// enqueue asks for the memory of l. The caller goes on with await.
func (c *chunkCache) enqueue(l *load) {
	l.admitted = make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.claim != nil {
		l.claim.consumer.loads++
		c.holdLocked(l.claim, l.chunkBytes())
	}
	c.mu.queues[l.class] = append(c.mu.queues[l.class], l)
	c.admitLocked()
}

// await waits until l has its memory; complete must follow. It returns false if l was dropped, or if ctx
// has ended, which must be the end of the cache, too.
func (c *chunkCache) await(ctx context.Context, l *load) bool {
	for tick := time.Tick(admitInterval); ; {
		select {
		case <-l.admitted:
			return !l.dropped
		case <-ctx.Done():
			return false
		case <-tick:
			c.mu.Lock()
			c.sweepLocked(time.Now())
			c.admitLocked()
			c.mu.Unlock()
		}
	}
}

// complete stores the bytes that l has brought. With nil, it gives the memory back.
func (c *chunkCache) complete(l *load, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &c.mu
	m.loads--
	m.loading -= l.size
	m.byClass[l.class] -= l.size
	if l.class == classSearch {
		m.searches--
	}
	c.endLoadLocked(l)

	if data != nil {
		e := &entry{key: l.key, data: data, class: l.class, diskGeneration: l.diskGeneration}
		if k := l.claim; k != nil && k.ended {
			e.abandoned = true
		} else if k != nil {
			c.holdLocked(k, e.size())
			k.add(e)
		}
		m.entries[l.key] = e
		c.linkLocked(e)
	}
	c.admitLocked()
}

// endLoadLocked takes l from the account of its consumer.
func (c *chunkCache) endLoadLocked(l *load) {
	if l.claim != nil {
		l.claim.consumer.loads--
		c.holdLocked(l.claim, -l.chunkBytes())
	}
}

// admitLocked lets in the waiting loads that fit.
func (c *chunkCache) admitLocked() {
	for m := &c.mu; m.loads < maxLoads; {
		l := c.nextLoadLocked()
		if l != nil && l.isUnwanted() {
			c.dropLocked(l)
			continue
		}
		if l == nil || m.loads > 0 && m.loading+l.size > c.maxLoading {
			return
		}
		c.takeBlocksLocked(l)
		if !c.makeRoomLocked(l) {
			return
		}
		if l.class == classSearch {
			m.searches++
		} else if !l.onDisk {
			c.throttle.Charge(l.storedBytes())
		}

		m.queues[l.class] = m.queues[l.class][1:]
		l.others = m.loads
		m.loads++
		m.loading += l.size
		m.byClass[l.class] += l.size
		m.lastClass = l.class
		close(l.admitted)
	}
}

// takeBlocksLocked sets l.known, before these blocks give way to l itself.
func (c *chunkCache) takeBlocksLocked(l *load) {
	for i := range l.blocks {
		e := c.mu.entries[l.blocks[i].key()]
		if e == nil {
			continue
		}
		if l.known == nil {
			l.known = make([][]byte, len(l.blocks))
		}
		l.known[i] = e.data
	}
}

// isUnwanted reports whether the connection that has asked for l is closed.
func (l *load) isUnwanted() bool { return l.claim != nil && l.claim.consumer.id.hasGone() }

// dropLocked ends l, which is the first of its queue. Others that wait for the chunk ask for it themselves then.
func (c *chunkCache) dropLocked(l *load) {
	c.mu.queues[l.class] = c.mu.queues[l.class][1:]
	c.endLoadLocked(l)
	l.dropped = true
	close(l.admitted)
}

// nextLoadLocked returns the load whose turn it is, or nil. Classes with equal memory take turns.
func (c *chunkCache) nextLoadLocked() (next *load) {
	m := &c.mu
	for i := range classCount {
		k := (m.lastClass + 1 + i) % classCount
		if len(m.queues[k]) == 0 || k != classSearch && c.throttle.Exceeded() {
			continue
		}
		if next == nil || m.byClass[k] < m.byClass[next.class] {
			next = m.queues[k][0]
		}
	}
	return next
}
