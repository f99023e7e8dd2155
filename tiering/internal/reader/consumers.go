package reader

import (
	"math"
	"time"

	"varve/metadata"
	"varve/tiering/internal/segment"
)

// A consumer may replay more partitions than memory has chunks for. If each got a chunk, they would push out each
// other's before these are read. So a consumer holds a limited number of unread bytes, and its other partitions wait
// until it has read those. Its own progress thus admits its downloads, at any speed.

const (
	// baseChunks is how many chunks a consumer may hold before it has read any. Each read allows one more, and counts
	// for less by the factor e after each progressTime.
	baseChunks   = 2
	progressTime = 4 * time.Second

	// stallTime is after how long without a request a consumer's chunks may give way to anybody's.
	stallTime = 30 * time.Second
	// pauseTime is for how long a consumer gets nothing while it asks only for partitions without a chunk, until the
	// others count as paused. It has to cover the work on one response: clients leave out what they have buffered.
	pauseTime = 4 * time.Second
	// briefPauseTime takes its place for a consumer that has never come back for more of a partition, as one that
	// looks at the first records of each. That may be a mistake, so the disk cache has to take the chunks.
	briefPauseTime = 500 * time.Millisecond
)

// A consumerID tells consumers apart. One of its fields is set.
type consumerID struct {
	closed <-chan struct{} // of the consumer's connection
	stream *stream         // for a reader without a connection, whose partitions count as a consumer each
}

func (id consumerID) hasGone() bool { return isClosed(id.closed) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A consumer is under the lock of its chunkCache, as its claims are.
type consumer struct {
	id     consumerID
	claims map[metadata.TopicPartition]*claim
	held   int64 // bytes of all claims
	loads  int   // that are queued or under way

	asked    time.Time
	progress float64       // recent reads, as of asked
	served   bool          // it has had records
	returned bool          // it has asked for the records behind some that it had
	starved  time.Duration // for how long it has been refused since it last had records
}

// A claim has the unread chunks of a consumer that reads one partition in order.
type claim struct {
	consumer *consumer
	from, to int64 // offsets of the last read: where it began, and behind its last batch
	isJump   bool  // it has replaced a claim at another offset, and has had no records
	inBlock  bool  // its last records were from a block, behind which nothing is read ahead

	entries map[*entry]struct{}
	held    int64 // bytes of the entries, and of its loads
	ended   bool
}

// ask notes a read at offset. It sets the claim that this belongs to in d, and how urgent it is.
func (c *chunkCache) ask(id consumerID, tp metadata.TopicPartition, offset int64, d *demand) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.sweepLocked(now)

	who := c.mu.consumers[id]
	if who == nil {
		who = &consumer{id: id, claims: map[metadata.TopicPartition]*claim{}, asked: now}
		c.mu.consumers[id] = who
	}
	who.noteRequest(now)

	k := who.claims[tp]
	hasJumped := k != nil && (offset < k.from || offset > k.to)
	who.returned = who.returned || k != nil && !hasJumped && offset > k.from
	if hasJumped {
		c.endLocked(k)
	}
	if k == nil || k.ended {
		k = &claim{consumer: who, from: offset, to: offset, isJump: hasJumped}
		who.claims[tp] = k
	}
	k.from = offset
	d.claim = k
	d.isSeek = k.isJump || !who.served
	d.followsBlock = k.inBlock
}

func (who *consumer) noteRequest(now time.Time) {
	pause := now.Sub(who.asked)
	who.asked = now
	who.progress *= math.Exp(-pause.Seconds() / progressTime.Seconds())

	// A fetch that waits asks again at every admitInterval. A longer pause is the consumer's own, or its quota's.
	if who.starved > 0 {
		who.starved += min(pause, 2*admitInterval)
	}
}

// served notes that k's consumer has got the records below end, the last of them from chunk last.
func (c *chunkCache) served(k *claim, last chunkKey, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k.to = max(k.from, end)
	k.isJump = false
	k.inBlock = isBlock(last)

	who := k.consumer
	who.served = true
	who.progress++
	who.starved = 0

	// The block with the first record was kept for the download of its chunk.
	for e := range k.entries {
		if isBlock(e.key) && e.key != last {
			c.finishLocked(e)
		}
	}

	if e := c.mu.entries[last]; e != nil && e.abandoned && !e.finished && !k.ended {
		c.adoptLocked(k, e)
	}
}

// holdsNothing reports whether k's consumer has no unread chunk, and none on its way.
func (c *chunkCache) holdsNothing(k *claim) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return k.consumer.held == 0
}

// adoptLocked gives k a chunk that its former consumer has abandoned.
func (c *chunkCache) adoptLocked(k *claim, e *entry) {
	c.unlinkLocked(e)
	e.abandoned = false
	c.holdLocked(k, e.size())
	k.add(e)
	c.linkLocked(e)
}

func (k *claim) add(e *entry) {
	if k.entries == nil {
		k.entries = map[*entry]struct{}{}
	}
	k.entries[e] = struct{}{}
	e.claim = k
}

// releaseLocked takes e from its claim, if it has one.
func (c *chunkCache) releaseLocked(e *entry) {
	if k := e.claim; k != nil {
		delete(k.entries, e)
		e.claim = nil
		c.holdLocked(k, -e.size())
	}
}

// holdLocked adds bytes, which may be negative, to what k holds. One that has ended holds nothing.
func (c *chunkCache) holdLocked(k *claim, bytes int64) {
	if k.ended {
		return
	}

	who := k.consumer
	if who.held > 0 {
		c.mu.holders--
	}
	k.held += bytes
	who.held += bytes
	c.mu.held += bytes
	if who.held > 0 {
		c.mu.holders++
	}
}

// endLocked gives up the chunks of k. They stay until their memory is needed: after a rebalance, the partition's next
// consumer goes on in them.
func (c *chunkCache) endLocked(k *claim) {
	for e := range k.entries {
		c.unlinkLocked(e)
		c.releaseLocked(e)
		e.abandoned = true
		c.linkLocked(e)
	}
	c.holdLocked(k, -k.held)
	k.ended = true
}

// sweepLocked forgets the consumers that have gone or stalled, now and then.
func (c *chunkCache) sweepLocked(now time.Time) {
	if now.Sub(c.mu.swept) < admitInterval {
		return
	}
	c.mu.swept = now

	for id, who := range c.mu.consumers {
		limit := stallTime
		if id.stream != nil {
			limit = streamIdle // its next read begins another stream
		}
		if !id.hasGone() && now.Sub(who.asked) < limit {
			continue
		}
		for _, k := range who.claims {
			c.endLocked(k)
		}
		delete(c.mu.consumers, id)
	}
}

// mayLoad reports whether l, which has a claim, may be enqueued. Otherwise its consumer asks again later.
func (c *chunkCache) mayLoad(l *load) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := l.claim
	who := k.consumer
	switch {
	case k.ended:
		return false
	case !l.isAhead && (who.held == 0 || k.held > 0):
		return true // the consumer cannot go on without it
	case l.class == classFast && c.mu.byClass[classFast]+l.size <= c.room/fastShare:
		return true // however many slow consumers there are
	case c.isWithinLimitLocked(l) && c.fitsNowLocked(l):
		return true
	}

	if !l.isAhead {
		c.noteRefusalLocked(k)
	}
	return false
}

// isWithinLimitLocked reports whether the consumer of l may hold that chunk, too. All share three quarters of the room
// equally. The rest is for responses, and lets a new consumer begin without pushing out another one's chunk.
func (c *chunkCache) isWithinLimitLocked(l *load) bool {
	who := l.claim.consumer
	room := c.room / 4 * 3
	share := room / int64(max(c.mu.holders, 1))

	// Otherwise a partition that is being read would keep the others waiting until its end.
	if l.isAhead && len(who.claims) > 1 {
		share -= l.chunkBytes()
	}
	if who.held+l.chunkBytes() > share || c.mu.held+l.chunkBytes() > room {
		return false
	}
	return l.isAhead || float64(who.held) < (baseChunks+who.progress)*segment.ChunkTarget
}

// noteRefusalLocked ends the other claims of a consumer that has got nothing for long. It has paused their partitions,
// and may need k's before it goes on there, as a join does.
func (c *chunkCache) noteRefusalLocked(k *claim) {
	who := k.consumer
	if who.starved == 0 || who.loads > 0 {
		who.starved = time.Nanosecond
	}

	// What it does not ask for must not keep it from memory that is free.
	if who.starved >= admitInterval {
		who.progress = max(who.progress, float64(who.held)/segment.ChunkTarget)
	}

	limit := pauseTime
	if c.hasDisk && !who.returned {
		limit = briefPauseTime
	}
	if who.starved < limit {
		return
	}

	who.starved = 0
	for _, other := range who.claims {
		if other.held > 0 {
			c.endLocked(other)
		}
	}
}
