package tiering

import (
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// copyStates is what a broker remembers of the copies of compacted logs.
type copyStates struct {
	upgradeTold sync.Once // that copies wait for an old broker

	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]*copyState
	}
}

type copyState struct {
	since    time.Time   // when this broker first looked at the copy, or replaced it
	replaced time.Time   // by this broker; zero: it has not, or need not pause
	damaged  []uuid.UUID // segments that the next copy must not keep
	noRoom   bool        // the disk has had no room for what only the bucket has
	unsound  bool        // a new copy has had to wait for a damaged local segment
	gapsTold int64       // the gaps up to this offset are logged (warnOfGap)

	// Retention has left the segment spared live from the time sparedAt on (spareEndOfCopy).
	spared   uuid.UUID
	sparedAt time.Time
}

// change calls f with the state of a copy. The first call for it is when this broker first looked.
func (c *copyStates) change(tp metadata.TopicPartition, now time.Time, f func(*copyState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.byPartition == nil {
		c.mu.byPartition = map[metadata.TopicPartition]*copyState{}
	}
	if c.mu.byPartition[tp] == nil {
		c.mu.byPartition[tp] = &copyState{since: now}
	}
	f(c.mu.byPartition[tp])
}

func (c *copyStates) get(tp metadata.TopicPartition, now time.Time) (state copyState) {
	c.change(tp, now, func(s *copyState) { state = *s })
	return state
}

func (c *copyStates) noteReplaced(tp metadata.TopicPartition, now time.Time) {
	c.change(tp, now, func(s *copyState) { *s = copyState{since: now, replaced: now} })
}

// endPause lets the copy be replaced at once if it has to be. Somebody waits for its newest
// records, and the pause between two copies may last an hour (copyPause).
func (c *copyStates) endPause(tp metadata.TopicPartition) {
	c.change(tp, time.Now(), func(s *copyState) { s.replaced = time.Time{} })
}

// noteDamage returns true if the damage is new.
func (c *copyStates) noteDamage(tp metadata.TopicPartition, segment uuid.UUID) (first bool) {
	c.change(tp, time.Now(), func(s *copyState) {
		first = !slices.Contains(s.damaged, segment)
		if first {
			s.damaged = append(s.damaged, segment)
		}
	})
	return first
}

// noteNoRoom returns true the first time.
func (c *copyStates) noteNoRoom(tp metadata.TopicPartition) (first bool) {
	c.change(tp, time.Now(), func(s *copyState) {
		first = !s.noRoom
		s.noRoom = true
	})
	return first
}

// noteUnsound returns true the first time since the copy was replaced.
func (c *copyStates) noteUnsound(tp metadata.TopicPartition) (first bool) {
	c.change(tp, time.Now(), func(s *copyState) {
		first = !s.unsound
		s.unsound = true
	})
	return first
}

// noteGap returns true if the gap that ends at offset end lies behind all that were noted.
func (c *copyStates) noteGap(tp metadata.TopicPartition, end int64) (first bool) {
	c.change(tp, time.Now(), func(s *copyState) {
		first = end > s.gapsTold
		s.gapsTold = max(s.gapsTold, end)
	})
	return first
}

// spare notes that retention leaves a segment live, and returns when it first did.
func (c *copyStates) spare(tp metadata.TopicPartition, segment uuid.UUID, now time.Time) (since time.Time) {
	c.change(tp, now, func(s *copyState) {
		if s.spared != segment {
			s.spared = segment
			s.sparedAt = now
		}
		since = s.sparedAt
	})
	return since
}

// retainOnly forgets every partition that is not wanted.
func (c *copyStates) retainOnly(wanted func(metadata.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tp := range c.mu.byPartition {
		if !wanted(tp) {
			delete(c.mu.byPartition, tp)
		}
	}
}
