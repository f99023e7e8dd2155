package purgatory

import (
	"context"
	"slices"
	"time"
)

const (
	// sweepInterval is how late a parked operation may expire. One timer serves all.
	sweepInterval = 100 * time.Millisecond
	// maxResumed is how many operations one goroutine resumes in a row. More would hold up the caller of Batch, and
	// leave other cores idle.
	maxResumed = 64
)

// An Operation waits without a goroutine or a timer of its own. None of its methods may block.
type Operation interface {
	// IsDue reports whether the wait is over. It runs under the mutex of the Purgatory, so it takes no lock.
	IsDue() bool
	// Resume is called once for each Park, without a lock. It may park the operation again, and returns false then.
	Resume(isExpired bool) (isDone bool)
	// Finish follows a Resume that was done, after that of the operations that became due with this one.
	Finish()
}

type parked struct {
	op        Operation
	cancelled <-chan struct{}
	deadline  time.Time
	isExpired bool
}

// parking is the state of parked operations. It is under Purgatory.mu.
type parking[K comparable] struct {
	byKey    map[K][]parked
	count    int
	due      []parked
	batches  int  // calls of Batch that are under way; each resumes what is due at its end
	resuming bool // a goroutine has been started, and has not taken what is due yet
	sweeping bool // the timer is set
}

// Park resumes op when it is due after a Touch of key, when deadline has passed, or when ctx has ended. It is never
// resumed on the caller's goroutine, nor within Touch.
func (p *Purgatory[K]) Park(ctx context.Context, deadline time.Time, key K, op Operation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &p.mu.parking
	x := parked{op: op, cancelled: ctx.Done(), deadline: deadline}
	if !m.sweeping {
		m.sweeping = true
		time.AfterFunc(sweepInterval, p.sweep)
	}

	// The last Touch may have come since the caller looked.
	if op.IsDue() {
		m.due = append(m.due, x)
		p.resumeSoonLocked()
		return
	}

	if m.byKey == nil {
		m.byKey = map[K][]parked{}
	}
	m.byKey[key] = append(m.byKey[key], x)
	m.count++
}

// Batch calls touch, and then resumes what has become due on the caller's goroutine, which wakes no thread. The caller
// holds no lock. touch should be quick, because operations that others make due meanwhile may wait for it.
func (p *Purgatory[K]) Batch(touch func()) {
	p.mu.Lock()
	p.mu.parking.batches++
	p.mu.Unlock()

	defer func() {
		p.mu.Lock()
		p.mu.parking.batches--
		due := p.takeDueLocked()
		p.mu.Unlock()
		resume(due)
	}()
	touch()
}

// touchParkedLocked is the part of Touch for parked operations.
func (p *Purgatory[K]) touchParkedLocked(key K) {
	if len(p.mu.parking.byKey[key]) == 0 {
		return
	}
	p.unparkLocked(key, func(x *parked) bool { return x.op.IsDue() })
	p.resumeSoonLocked()
}

// unparkLocked makes the operations of key due for which isOver returns true.
func (p *Purgatory[K]) unparkLocked(key K, isOver func(*parked) bool) {
	m := &p.mu.parking
	all := m.byKey[key]
	left := all[:0]
	for i := range all {
		if isOver(&all[i]) {
			m.due = append(m.due, all[i])
			m.count--
		} else {
			left = append(left, all[i])
		}
	}
	clear(all[len(left):])
	m.byKey[key] = left
}

// resumeSoonLocked has a new goroutine resume what is due, unless somebody else is about to. The caller may hold locks.
func (p *Purgatory[K]) resumeSoonLocked() {
	m := &p.mu.parking
	if len(m.due) == 0 || m.batches > 0 || m.resuming {
		return
	}

	m.resuming = true
	go func() {
		p.mu.Lock()
		m.resuming = false
		due := p.takeDueLocked()
		p.mu.Unlock()
		resume(due)
	}()
}

func (p *Purgatory[K]) takeDueLocked() []parked {
	due := p.mu.parking.due
	p.mu.parking.due = nil
	return due
}

// sweep expires operations, and resumes those that wait for a slow Batch. It repeats while any is parked.
func (p *Purgatory[K]) sweep() {
	now := time.Now()
	p.mu.Lock()
	m := &p.mu.parking
	for key := range m.byKey {
		p.unparkLocked(key, func(x *parked) bool { return x.expire(now) })
		if len(m.byKey[key]) == 0 {
			delete(m.byKey, key)
		}
	}
	m.sweeping = m.count > 0
	if m.sweeping {
		time.AfterFunc(sweepInterval, p.sweep)
	}
	due := p.takeDueLocked()
	p.mu.Unlock()

	resume(due)
}

// expire notes and reports whether x has waited in vain.
func (x *parked) expire(now time.Time) bool {
	select {
	case <-x.cancelled:
		x.isExpired = true
	default:
		x.isExpired = !now.Before(x.deadline)
	}
	return x.isExpired
}

func resume(due []parked) {
	if len(due) > maxResumed {
		for others := range slices.Chunk(due[maxResumed:], maxResumed) {
			go resume(others)
		}
		due = due[:maxResumed]
	}

	done := due[:0]
	for _, x := range due {
		if x.op.Resume(x.isExpired) {
			done = append(done, x)
		}
	}
	for _, x := range done {
		x.op.Finish()
	}
}
