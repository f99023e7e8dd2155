// Package delivery is the state machine of one share partition: which member holds which record, how often
// each was delivered, and which are finished. It does no I/O and reads no clock. Events return Effects, which
// the partition's leader carries out. Cost goes by ranges of offsets, whatever their width.
//
// See docs/internals/design/0014-share-groups.md.
package delivery

import (
	"time"

	"varve/internal/share/sharestate"
)

// writeBackoff is the time between a failed write and its retry.
const writeBackoff = 100 * time.Millisecond

// Settings are the group's settings that bear on delivery.
type Settings struct {
	LockDuration   time.Duration
	DeliveryLimit  int
	MaxRecordLocks int
	Renew          bool // members may renew locks
	DeadLetters    bool // rejected and exhausted records become dead letters
	RecordLimit    bool // every Fetch counts as if it had RecordLimit
	// RetryBackoff is the wait before a record's second delivery. It doubles for each later one, up to MaxRetryBackoff.
	RetryBackoff, MaxRetryBackoff time.Duration
}

// Effects is what the caller must do after an event.
type Effects struct {
	// Write is to be stored, and WriteDone called. One write is outstanding at a time; the next one carries
	// all that has changed meanwhile. The caller owns it.
	Write *sharestate.Progress
	// DeadLetters are stored as Archiving. They are to be written, and DeadLettersDone called. One such
	// attempt is outstanding at a time.
	DeadLetters []sharestate.Range
	// Deadline is when Tick is next due, or zero for never. It replaces earlier ones.
	Deadline time.Time

	completed []func(error)
	err       error
}

// Complete calls the callbacks of the requests that the event has decided. Call it with no lock held.
func (e Effects) Complete() {
	for _, done := range e.completed {
		done(e.err)
	}
}

// Partition is a share partition. It is not safe for concurrent use.
type Partition struct {
	window
	settings Settings
	logStart int64
	totals   Totals

	dirty   bool          // there are changes that no write carries
	writing bool          // a write is outstanding
	current []func(error) // requests that wait for the outstanding write
	queued  []func(error) // requests that wait for the write after it
	retryAt time.Time     // not zero from a failed write until a successful one

	unreachable   bool
	pausedAt      time.Time // not zero while lock time stands still
	deadLettering bool
}

// New returns a partition that continues from stored progress, whose start offset must be initialized.
// Call Tick next: it returns the dead letters that an earlier leader left.
func New(stored sharestate.Progress, settings Settings) *Partition {
	return &Partition{window: load(stored), settings: settings}
}

// Configure applies settings to later events. Locks keep their deadlines, and Archiving records stay so.
func (p *Partition) Configure(settings Settings) { p.settings = settings }

// Tick ends the locks and backoffs that are due, and retries a failed write. It may be called early.
func (p *Partition) Tick(now time.Time) Effects {
	for i := range p.spans {
		s := &p.spans[i]
		switch due := p.due(s); {
		case due.IsZero() || due.After(now):
		case s.backsOff():
			s.released = time.Time{}
		default:
			p.totals.Expired += s.size()
			p.unlock(s, Release, now)
		}
	}
	return p.effects(now)
}

// ReleaseMember releases the records of a member whose session has ended. done, which may be nil, is
// completed once that is stored.
func (p *Partition) ReleaseMember(member string, done func(error), now time.Time) Effects {
	held := false
	for i := range p.spans {
		if s := &p.spans[i]; s.State == sharestate.Acquired && s.member == member {
			if p.Paused() {
				s.DeliveryCount-- // the member may have given up because of the outage
			}
			p.unlock(s, Release, now)
			held = true
		}
	}
	if !held {
		return p.respond(done, nil, now)
	}
	return p.respondWhenStored(done, now)
}

// Rewrite stores the state even if it is unchanged, and completes done with the result.
func (p *Partition) Rewrite(done func(error), now time.Time) Effects {
	p.dirty = true
	return p.respondWhenStored(done, now)
}

// LogStartMoved counts the unfinished records below offset as lost. Those that a member holds can still be
// acknowledged, and those that await a dead letter still get it.
func (p *Partition) LogStartMoved(offset int64, now time.Time) Effects {
	p.logStart = max(p.logStart, offset)
	p.extend(p.logStart)
	return p.effects(now)
}

// WriteDone ends the outstanding write. An error fails all waiting requests, and pauses the partition until
// a retry succeeds. Nothing is rolled back, since the write may have committed. After an error that no retry
// can cure, complete the effects and drop the partition.
func (p *Partition) WriteDone(err error, now time.Time) Effects {
	completed := p.current
	p.writing, p.current, p.retryAt = false, nil, time.Time{}
	if err != nil {
		completed = append(completed, p.queued...)
		p.dirty, p.queued, p.retryAt = true, nil, now.Add(writeBackoff)
	}
	for i := range p.spans {
		switch s := &p.spans[i]; {
		case err != nil && s.write != stored:
			s.write, s.repeatable = unwritten, s.member != ""
		case s.write == outstanding:
			s.write = stored
			if !s.repeatable {
				s.member, s.ack = "", 0
			}
		}
	}
	p.pauseOrResume(now)
	e := p.effects(now)
	e.completed, e.err = completed, err
	return e
}

// Close fails all waiting requests with err. No event may follow.
func (p *Partition) Close(err error) Effects {
	p.current = append(p.current, p.queued...)
	e := Effects{completed: p.current, err: err}
	p.current, p.queued = nil, nil
	return e
}

// DeadLettersDone ends the outstanding attempt, and archives the ranges that it has made durable. The rest
// is returned again at once, so the caller backs off after a failure. A range with the state Archived was given up
// without dead letters.
func (p *Partition) DeadLettersDone(written []sharestate.Range, now time.Time) Effects {
	p.deadLettering = false
	for _, r := range written {
		for s := range p.cut(r.First, r.Last) {
			if s.State != sharestate.Archiving {
				continue
			}
			if r.State == sharestate.Archived {
				p.countLost(s, s.Cause, now)
			} else {
				p.totals.DeadLettered += s.size()
			}
			s.State, s.Cause, s.write, p.dirty = sharestate.Archived, 0, unwritten, true
		}
	}
	return p.effects(now)
}

// SetReachable says whether the store can be reached. The partition is paused while it cannot.
func (p *Partition) SetReachable(reachable bool, now time.Time) Effects {
	p.unreachable = !reachable
	p.pauseOrResume(now)
	return p.effects(now)
}

// Paused reports whether state cannot be stored. Then nothing is acquired and lock time stands still, so that
// an outage exhausts no record.
func (p *Partition) Paused() bool { return !p.pausedAt.IsZero() }

func (p *Partition) pauseOrResume(now time.Time) {
	switch pause := p.unreachable || !p.retryAt.IsZero(); {
	case pause && !p.Paused():
		p.pausedAt = now
	case !pause && p.Paused():
		for i := range p.spans {
			if s := &p.spans[i]; s.State == sharestate.Acquired {
				s.deadline = s.deadline.Add(now.Sub(p.pausedAt))
			}
		}
		p.pausedAt = time.Time{}
	}
}

// lockDeadline returns the deadline of a lock that is taken or renewed now.
func (p *Partition) lockDeadline(now time.Time) time.Time {
	if p.Paused() {
		now = p.pausedAt
	}
	return now.Add(p.settings.LockDuration)
}

// respond ends an event whose request is decided.
func (p *Partition) respond(done func(error), err error, now time.Time) Effects {
	e := p.effects(now)
	if done != nil {
		e.completed, e.err = []func(error){done}, err
	}
	return e
}

// respondWhenStored ends an event whose request succeeds once the present state is stored.
func (p *Partition) respondWhenStored(done func(error), now time.Time) Effects {
	switch {
	case done == nil || !p.dirty && !p.writing:
		return p.respond(done, nil, now)
	case p.dirty:
		p.queued = append(p.queued, done)
	default:
		p.current = append(p.current, done)
	}
	return p.effects(now)
}

// effects ends every event.
func (p *Partition) effects(now time.Time) Effects {
	if n := p.skip(p.start, p.logStart-1); n > 0 {
		p.lost.Add(sharestate.Losses{Expired: n, Latest: now})
		p.dirty = true
	}
	p.compact()

	var e Effects
	switch {
	case !p.dirty || p.writing:
	case now.Before(p.retryAt):
		e.Deadline = p.retryAt
	default:
		e.Write = new(p.progress())
		p.dirty, p.writing, p.current, p.queued = false, true, p.queued, nil
	}
	for i := range p.spans {
		s := &p.spans[i]
		switch {
		case s.write == unwritten && e.Write != nil:
			s.write = outstanding
		case s.State == sharestate.Archiving && s.write == stored && !p.deadLettering:
			e.DeadLetters = appendRange(e.DeadLetters, s.Range)
		}
		if due := p.due(s); !due.IsZero() && (e.Deadline.IsZero() || due.Before(e.Deadline)) {
			e.Deadline = due
		}
	}
	p.deadLettering = p.deadLettering || len(e.DeadLetters) > 0
	return e
}
