package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// writePause is for how long after a failed write the coordinator writes nothing of its own accord.
// Postgres refuses an owner that has lost the shard, and it may take the owner's image a while to
// show the loss. Without the pause the owner would repeat the refused write at once, again and
// again.
const writePause = time.Second

// Deadline implements coordinator.Machine.
func (t *transaction) Deadline() time.Time {
	switch {
	case t.writing != nil:
		// Whatever else a deadline starts may need a write, and one is under way already.
		return t.giveUpAt
	case !t.announced:
		return time.Time{}.Add(1) // at once
	}

	next := earlier(t.expires(), t.tidyAt)
	if t.running && !t.probing {
		next = earlier(next, t.startTime.Add(t.row.Timeout))
	}

	// Only writes are held back after a failure. A request that waits for markers still hears in
	// time.
	if !next.IsZero() && next.Before(t.pausedUntil) {
		next = t.pausedUntil
	}
	return earlier(next, t.giveUpAt)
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
	case t.running && !t.probing && due(t.startTime.Add(t.row.Timeout)):
		t.timeOut()
	case due(t.tidyAt):
		t.save(&change{row: t.next()}, nil)
	case due(t.expires()):
		t.save(&change{row: t.next(), gone: true}, nil)
	}
}

// timeOut aborts the transaction, and ends its producer's epoch. If nobody knows whether anything
// is open, the participants are asked first: an idle producer must not be fenced.
func (t *transaction) timeOut() {
	if !t.mayRun() {
		t.end(nil)
		return
	}

	if t.writesUnknown && !t.heardOf() {
		t.probing = true
		t.do(probe{t.row.Producer, t.row.Participants})
		return
	}

	abort := t.abortDecision()
	row := t.next()
	if len(abort.Left) > 0 {
		row.Decisions = append(row.Decisions, *abort)
	}
	// The row takes the epoch of the markers, which fences the producer. If its id has no epochs
	// left then, the next InitProducerId gives another id.
	row.Producer = abort.Producer
	row.Outcome = metadata.Aborted

	// Nobody has replaced the producer, so it may go on (KIP-588). It is treated as one that has
	// aborted and lost the answer: EndTxn or InitProducerId in its old epoch tell it the new one.
	// That cannot be the epoch after lastEpoch, which is for markers alone.
	row.Previous = noProducer
	if row.Producer.Epoch <= lastEpoch {
		row.Previous = t.row.Producer
	}

	t.save(&change{row: row, then: func(t *transaction, _ coordinator.Moment) { t.end(abort) }},
		&metadata.OffsetVerdict{Producer: t.row.Producer})
}

// probed is the answer to probe.
type probed struct {
	// open says that a transaction is open somewhere, or has offsets that wait. known is false if
	// not all could be asked.
	open, known bool
}

func (e probed) applyTo(t *transaction, at coordinator.Moment) {
	t.probing = false
	switch {
	case !t.writesUnknown, t.heardOf():
		// The producer has begun or ended a transaction since the leaders were asked.
	case e.open:
		// The time-out is still due, so the next tick aborts the transaction.
		t.writesUnknown = false
		for _, p := range t.row.Participants {
			t.touched[p] = true
		}
	case !e.known:
		t.startTime = at.Now // ask again after another timeout
	default:
		t.writesUnknown = false
		t.running = false
		t.offsetsUnknown = false
	}
}
