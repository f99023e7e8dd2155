package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// writePause is for how long after a failed write the coordinator writes nothing of its own accord.
// Postgres refuses an owner that has lost the shard, and it may take the owner's image a while to
// show the loss. Without the pause the owner would repeat the refused write at once, again and
// again.
const writePause = time.Second

// startDelay is for how long a transaction runs before its start gets a write of its own. Shorter
// transactions cost none.
const startDelay = time.Second

// Deadline implements coordinator.Machine.
func (t *transaction) Deadline() time.Time {
	switch {
	case t.writing != nil:
		// Whatever else a deadline starts may need a write, and one is under way already.
		return t.giveUpAt
	case !t.announced:
		return time.Time{}.Add(1) // at once
	}

	next := earlier(earlier(t.expires(), t.writeDue()), earlier(t.timeoutDue(), t.probeDue()))

	// Only writes are held back after a failure. A request that waits for markers still hears in
	// time.
	if !next.IsZero() && next.Before(t.pausedUntil) {
		next = t.pausedUntil
	}
	return earlier(next, t.giveUpAt)
}

// timeoutDue returns when the running transaction is aborted; zero: none is known to run.
func (t *transaction) timeoutDue() time.Time {
	if !t.ongoing() {
		return time.Time{}
	}
	return t.startTime.Add(t.row.Timeout)
}

// writeDue returns when the row is written without a request: to record the start of the running
// transaction, or to drop delivered decisions. Zero: it is up to date.
func (t *transaction) writeDue() time.Time {
	if t.ongoing() && t.row.StartedAt.IsZero() {
		return earlier(t.tidyAt, t.startTime.Add(startDelay))
	}
	return t.tidyAt
}

// probeDue returns when a transaction that is only a guess is looked for; zero: there is no need.
func (t *transaction) probeDue() time.Time {
	if !t.running || t.ongoing() || t.probing {
		return time.Time{}
	}
	return t.probeAt
}

// expires returns when the id is forgotten unless somebody uses it; zero: it is in use.
func (t *transaction) expires() time.Time {
	if !t.stored || t.running || len(t.undelivered) > 0 {
		return time.Time{}
	}
	return t.idleAt.Add(t.expiry)
}

// earlier returns the earlier one of two deadlines. Zero stands for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// tick says that a deadline has come.
type tick struct{}

func (tick) applyTo(t *transaction, at coordinator.Moment) {
	due := func(deadline time.Time) bool { return !deadline.IsZero() && !deadline.After(at.Now) }

	// restore has no effects, so the first tick sends the markers that a former coordinator has
	// left.
	if !t.announced {
		t.announced = true
		for i, d := range t.undelivered {
			t.deliver(i, d.Left)
		}
	}

	if due(t.giveUpAt) {
		for _, r := range t.unblock() {
			r.refuse(t, kerr.ConcurrentTransactions)
		}
	}

	// What follows may need a write, and there can be only one at a time.
	if t.writing != nil || at.Now.Before(t.pausedUntil) {
		return
	}

	switch {
	case due(t.timeoutDue()):
		t.timeOut()
	case due(t.probeDue()):
		t.probe(at)
	case due(t.writeDue()):
		t.save(&change{row: t.next()}, nil)
	case due(t.expires()):
		t.save(&change{row: t.next(), gone: true}, nil)
	}
}

// timeOut aborts the transaction, and ends its producer's epoch.
func (t *transaction) timeOut() {
	abort := t.abortDecision()
	row := txnrow.EndEpoch(t.nextAfter(abort))
	t.save(&change{row: row, then: func(t *transaction, _ coordinator.Moment) { t.end(abort) }},
		&metadata.OffsetVerdict{Producer: t.row.Producer})
}

// probe finds out whether a former coordinator has left a transaction. An idle producer must not
// be fenced. A transaction that is open must have its start recorded, or each further coordinator
// would begin its time-out anew.
func (t *transaction) probe(at coordinator.Moment) {
	if !t.mayRun() {
		probed{known: true}.applyTo(t, at)
		return
	}
	t.probing = true
	t.do(probe{t.row.Producer, t.row.Participants})
}

// probed is the answer to probe.
type probed struct {
	// open says that a transaction is open somewhere, or has offsets that wait. known is false if
	// not all could be asked.
	open, known bool
}

func (e probed) applyTo(t *transaction, at coordinator.Moment) {
	t.probing = false
	timeout := t.startTime.Add(t.row.Timeout)
	switch {
	case !t.writesUnknown, t.heardOf():
		// The producer has begun or ended a transaction since the leaders were asked.
	case e.open:
		// It began before the takeover, and counts from then.
		t.writesUnknown = false
		for _, p := range t.row.Participants {
			t.touched[p] = true
		}
	case !e.known:
		// The pause doubles, for a partition may be offline for days.
		t.probeAt = at.Now.Add(min(max(at.Now.Sub(t.startTime), startDelay), t.row.Timeout))
		if at.Now.Before(timeout) {
			t.probeAt = earlier(t.probeAt, timeout)
		}
	case t.probeAt.Before(timeout):
		// A batch that the former coordinator has allowed may still be on its way into a log.
		t.probeAt = timeout
	default:
		t.end(nil)
	}
}
