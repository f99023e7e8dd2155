package logcopy

import (
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// States is what a broker remembers of the copies of compacted logs.
type States struct {
	UpgradeTold sync.Once // that copies wait for an old broker

	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]*State
	}
}

// State is what a broker remembers of one copy.
type State struct {
	Since    time.Time   // when this broker first looked at the copy, or replaced it
	Replaced time.Time   // by this broker; zero: it has not, or need not pause
	Damaged  []uuid.UUID // segments that the next copy must not keep
	noRoom   bool        // the disk has had no room for what only the bucket has
	unsound  bool        // a new copy has had to wait for a damaged local segment
	gapsTold int64       // the gaps up to this offset are logged (warnOfGap)

	// Retention has left the segment spared live from the time sparedAt on (spareEndOfCopy).
	spared   uuid.UUID
	sparedAt time.Time
}

// Change calls f with the state of a copy. The first call for it is when this broker first looked.
func (c *States) Change(tp metadata.TopicPartition, now time.Time, f func(*State)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.byPartition == nil {
		c.mu.byPartition = map[metadata.TopicPartition]*State{}
	}
	if c.mu.byPartition[tp] == nil {
		c.mu.byPartition[tp] = &State{Since: now}
	}
	f(c.mu.byPartition[tp])
}

// Get returns a copy of the state of tp, which begins now if there is none.
func (c *States) Get(tp metadata.TopicPartition, now time.Time) (state State) {
	c.Change(tp, now, func(s *State) { state = *s })
	return state
}

// NoteReplaced begins the state of tp anew, because its copy was replaced now.
func (c *States) NoteReplaced(tp metadata.TopicPartition, now time.Time) {
	c.Change(tp, now, func(s *State) { *s = State{Since: now, Replaced: now} })
}

// EndPause lets the copy be replaced at once if it has to be. Somebody waits for its newest
// records, and the pause between two copies may last an hour (copyPause).
func (c *States) EndPause(tp metadata.TopicPartition) {
	c.Change(tp, time.Now(), func(s *State) { s.Replaced = time.Time{} })
}

// NoteDamage returns true if the damage is new.
func (c *States) NoteDamage(tp metadata.TopicPartition, segment uuid.UUID) (first bool) {
	c.Change(tp, time.Now(), func(s *State) {
		first = !slices.Contains(s.Damaged, segment)
		if first {
			s.Damaged = append(s.Damaged, segment)
		}
	})
	return first
}

// NoteNoRoom returns true the first time.
func (c *States) NoteNoRoom(tp metadata.TopicPartition) (first bool) {
	c.Change(tp, time.Now(), func(s *State) {
		first = !s.noRoom
		s.noRoom = true
	})
	return first
}

// NoteUnsound returns true the first time since the copy was replaced.
func (c *States) NoteUnsound(tp metadata.TopicPartition) (first bool) {
	c.Change(tp, time.Now(), func(s *State) {
		first = !s.unsound
		s.unsound = true
	})
	return first
}

// NoteGap returns true if the gap that ends at offset end lies behind all that were noted.
func (c *States) NoteGap(tp metadata.TopicPartition, end int64) (first bool) {
	c.Change(tp, time.Now(), func(s *State) {
		first = end > s.gapsTold
		s.gapsTold = max(s.gapsTold, end)
	})
	return first
}

// Spare notes that retention leaves a segment live, and returns when it first did.
func (c *States) Spare(tp metadata.TopicPartition, segment uuid.UUID, now time.Time) (since time.Time) {
	c.Change(tp, now, func(s *State) {
		if s.spared != segment {
			s.spared = segment
			s.sparedAt = now
		}
		since = s.sparedAt
	})
	return since
}

// RetainOnly forgets every partition that is not wanted.
func (c *States) RetainOnly(wanted func(metadata.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tp := range c.mu.byPartition {
		if !wanted(tp) {
			delete(c.mu.byPartition, tp)
		}
	}
}
