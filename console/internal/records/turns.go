package records

import (
	"context"
	"math"
	"slices"
	"time"
)

// A broker downloads whole chunks from the bucket. If a reading has more partitions there than the broker's memory has
// chunks, a small step in each would download a chunk for every step. So these partitions take turns: a few at a time
// read on for as long as they find nothing.

const (
	// partitionCacheBytes is the cache that a partition takes up: its chunk of 4 MiB, and the next one.
	partitionCacheBytes = 8 << 20
	// turnBytes bounds a turn without a match. The chunk in which it ends may be downloaded again.
	turnBytes = 48 << 20
	// matchedTurnBytes bounds a turn with a match. What the page does not show of it is read again by a later one.
	matchedTurnBytes = 1 << 20
)

// MayTakeTurns reports whether Page needs the LocalStart of the cursors.
func (r *Reading) MayTakeTurns() bool { return r.exceedsCache(len(r.Cursors)) }

func (r *Reading) exceedsCache(partitions int) bool {
	return r.CacheBytes > 0 && int64(partitions)*partitionCacheBytes > r.CacheBytes
}

// countInBucket counts by leader the partitions whose first records only the bucket has.
func (r *Reading) countInBucket() map[int32]int {
	counts := map[int32]int{}
	for _, c := range r.Cursors {
		if c.Start < c.LocalStart {
			counts[c.Leader]++
		}
	}
	return counts
}

// needsTurn reports whether the next step of c has to be part of a turn.
func (r *pager[M]) needsTurn(c *buffer[M]) bool {
	next := c.position()
	if r.Backward {
		next--
	}
	return c.takesTurns && next < c.LocalStart
}

// A turn is a series of steps in one partition.
type turn[M any] struct {
	*buffer[M]
	began     time.Time
	firstByte int64 // the buffer's logBytes when it began
}

// takeTurns is fill for the cursors that need a turn.
func (r *pager[M]) takeTurns(ctx context.Context, waiting []*buffer[M]) bool {
	// Half of the cache is left to responses and to other readers.
	atOnce := int(min(max(r.CacheBytes/2/partitionCacheBytes, 1), fetchesAtOnce))

	var turns []turn[M]
	for {
		mayBegin := !r.hasPassed || !r.isSpent()
		for mayBegin && len(turns) < atOnce && len(waiting) > 0 {
			turns = append(turns, turn[M]{buffer: waiting[0], began: time.Now(), firstByte: waiting[0].logBytes})
			waiting = waiting[1:]
		}
		if len(turns) == 0 {
			return len(waiting) == 0
		}

		var stepping []*buffer[M]
		for _, t := range turns {
			stepping = append(stepping, t.buffer)
		}
		r.step(ctx, stepping)

		for _, t := range turns {
			r.pass(ctx, t)
		}
		turns = slices.DeleteFunc(turns, r.isOver)
	}
}

// pass moves a cursor behind what it has fetched, if that has no match. So the work is not lost when the page ends.
func (r *pager[M]) pass(ctx context.Context, t turn[M]) {
	if t.Err != nil || t.matches() > 0 {
		return
	}

	millis := t.ahead[len(t.ahead)-1].millis
	t.At = t.position()
	if r.hasMore(t.Cursor) {
		r.skip(ctx, t.Cursor)
	}

	t.ahead = []stop[M]{{millis: millis, next: t.At}}
	if t.logBytes-t.firstByte > matchedTurnBytes {
		r.hasPassed = true
	}
}

func (r *pager[M]) isOver(t turn[M]) bool {
	if !r.hasMoreFrom(t.Cursor, t.position()) || !r.needsTurn(t.buffer) || time.Since(t.began) > readingTime {
		return true
	}

	bytes := t.logBytes - t.firstByte
	if t.matches() == 0 {
		return bytes >= turnBytes
	}
	return bytes >= matchedTurnBytes || len(t.ahead) >= recordsPerPage
}

// matches counts the wanted records ahead.
func (c *buffer[M]) matches() (count int) {
	for _, s := range c.ahead {
		if s.message != nil {
			count++
		}
	}
	return count
}

// leaveTime sets NextMillis at the end of a page.
func (r *pager[M]) leaveTime(c *buffer[M]) {
	c.NextMillis = 0
	if !c.takesTurns || !r.hasMore(c.Cursor) || len(c.ahead) == 0 {
		return
	}

	// The stretches before the first match have nothing to show.
	for len(c.ahead) > 1 && c.ahead[0].message == nil {
		c.At = c.ahead[0].next
		c.ahead = c.ahead[1:]
	}

	// A stretch without a record has no time.
	if millis := c.ahead[0].millis; millis > 0 && millis < math.MaxInt64 {
		c.NextMillis = millis
	}
}
