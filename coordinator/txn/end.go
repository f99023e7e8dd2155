package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/replication/bucketpath"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// finish commits or aborts the running transaction (EndTxn).
type finish struct {
	reply    *coordinator.Reply[metadata.Producer]
	producer metadata.Producer
	commit   bool

	// renews says that the client gets a new epoch for each transaction (KIP-890). The answer has
	// it.
	renews bool

	// freshID is a producer id that nobody has, in case epochs have run out.
	freshID int64

	// image says which participants replicate through the bucket, or may have lost records. nil: none does.
	image *metadata.Image
}

// finished responds to a finish that is decided, once the bucket has the markers that it must have.
type finished struct {
	finish
	next metadata.Producer
}

func (e finished) applyTo(t *transaction, at coordinator.Moment) {
	uses := func(p metadata.TopicPartition) bool {
		return e.image != nil && !t.deleted[p] && bucketpath.Uses(e.image, p)
	}
	for _, d := range t.undelivered {
		if bucketpath.DelaysResponse(d, uses) {
			t.block(e, at)
			return
		}
	}
	t.do(answer[metadata.Producer]{to: e.reply, value: e.next})
}

func (e finish) refuse(t *transaction, err *kerr.Error) {
	t.do(answer[metadata.Producer]{to: e.reply, err: err})
}

func (e finish) applyTo(t *transaction, at coordinator.Moment) {
	if !t.admitChange(e, at) {
		return
	}
	t.idleAt = at.Now

	// This comes before check, which would refuse the former epoch of a client that has not heard
	// the answer.
	if e.repeats(t) {
		// The transaction has ended the other way, and nothing undoes that.
		if t.row.Outcome != e.outcome() {
			e.refuse(t, kerr.InvalidTxnState)
			return
		}
		finished{e, t.row.Producer}.applyTo(t, at)
		return
	}

	if err := t.check(e.producer); err != nil {
		e.refuse(t, err)
		return
	}

	if !e.runs(t) {
		e.refuse(t, kerr.InvalidTxnState)
		return
	}

	// The client asks again. If records are lost, it finds its transaction aborted by then.
	if e.commit && slices.ContainsFunc(t.usedParticipants(), e.mayHaveLost) {
		e.refuse(t, kerr.ConcurrentTransactions)
		return
	}
	e.decide(t, at)
}

// mayHaveLost returns true if it is not known yet whether a partition still has all its records: it is offline or being
// rebuilt, and the bucket is not in its ISR. Deleting its topic ends the wait.
func (e finish) mayHaveLost(tp metadata.TopicPartition) bool {
	if e.image == nil {
		return false
	}
	p := e.image.Partition(tp)
	if p == nil || p.BucketInSync || !e.image.Topics[tp.TopicID].IsVisible() {
		return false
	}
	return p.Leader == metadata.NoBroker || p.Recovery == metadata.Recovering
}

// repeats returns true if the client asks again because it has not heard the answer. A client with
// one epoch for all transactions may also be ending a new one in which it has written nothing.
// These cases look the same, and have the same answer.
func (e finish) repeats(t *transaction) bool {
	if t.running && !t.writesUnknown {
		return false
	}
	if !e.renews {
		// If the last transaction of this epoch ended the other way, this is no repetition. It is
		// refused all the same, because runs returns false then.
		return e.producer == t.row.Producer && t.row.Outcome == e.outcome() && t.endedInThisEpoch()
	}

	// InitProducerId sets Previous, too. Then the outcome is NoTransaction, and there is no EndTxn
	// that could be repeated.
	return e.producer.ID >= 0 && e.producer == t.row.Previous && t.row.Outcome != metadata.NoTransaction
}

// runs returns true if the client may have a transaction to end. Kafka lets clients with an epoch
// for each transaction abort what they have not begun.
//
// If the client has one epoch for all, Postgres knows whether a transaction runs. Two clients are
// exceptions: they begin a transaction like clients with an epoch for each, and end it like clients
// with one for all. @platformatic/kafka always does, and Flink when it restores a checkpoint. For
// them it is enough if this coordinator has seen the transaction, or has to assume that there is
// one.
func (e finish) runs(t *transaction) bool {
	if !e.renews {
		return t.row.Outcome == metadata.Undecided || t.mayRun()
	}
	return t.running || !e.commit
}

// mayRun returns false if certainly no transaction runs. After a change of coordinators that can be
// certain only for a client with one epoch for all: if its next transaction ran, Postgres would
// know.
func (t *transaction) mayRun() bool { return t.running && !(t.writesUnknown && t.endedInThisEpoch()) }

// endedInThisEpoch returns true if the last transaction had the producer's present epoch: then its
// client has one epoch for all. If EndTxn gave the client a new epoch, the row has the old one in
// Previous, and so it has after a time-out. Only after a time-out in lastEpoch it returns true
// although the transaction had an earlier epoch. That does no harm, as no client has the epoch that
// is in the row then.
func (t *transaction) endedInThisEpoch() bool {
	return (t.row.Outcome == metadata.Committed || t.row.Outcome == metadata.Aborted) && t.row.Previous.ID < 0
}

func (e finish) outcome() metadata.Outcome {
	if e.commit {
		return metadata.Committed
	}
	return metadata.Aborted
}

// decide writes the decision. When Postgres has it, nothing undoes it any more.
func (e finish) decide(t *transaction, at coordinator.Moment) {
	decision := t.decision(e.commit, e.renews)
	if e.commit && !e.renews {
		t.commitTime = max(at.Now.UnixMilli(), t.commitTime+1)
		decision.Time = t.commitTime
	}

	row := t.nextAfter(decision)
	row.Outcome = e.outcome()
	row.Previous = noProducer

	// A client that has not heard the answer asks again in its former epoch, and is known by
	// that.
	if e.renews {
		row.Previous = row.Producer
		row.Producer = successor(row.Producer, e.freshID)
	}

	t.saveFor(e, at, &change{
		row: row,
		then: func(t *transaction, at coordinator.Moment) {
			t.end(decision)
			finished{e, t.row.Producer}.applyTo(t, at)
		},
	}, &metadata.OffsetVerdict{Producer: e.producer, Commit: e.commit})
}

// abortDecision returns the decision that aborts the running transaction and fences its producer.
func (t *transaction) abortDecision() *metadata.Decision { return t.decision(false, true) }

// decision returns a decision about the running transaction, with the participants that need its
// marker. If it fences the producer, the markers have the next epoch.
func (t *transaction) decision(commit, fences bool) *metadata.Decision {
	d := &metadata.Decision{Producer: t.row.Producer, Commit: commit, Fences: fences, Left: t.usedParticipants()}
	if fences {
		d.Producer = txnrow.FencingMarker(d.Producer)
	}
	return d
}

// usedParticipants returns those that the running transaction may have written to. A new coordinator does not know
// which were touched. It takes all: a marker does no harm where nothing is open.
func (t *transaction) usedParticipants() (used []metadata.TopicPartition) {
	for _, p := range t.row.Participants {
		if t.writesUnknown || t.touched[p] {
			used = append(used, p)
		}
	}
	return used
}

// end forgets the running transaction, whose decision d is in Postgres now, and has the markers
// delivered. d is nil if no transaction ran.
func (t *transaction) end(d *metadata.Decision) {
	t.running = false
	t.writesUnknown = false
	t.offsetsUnknown = false
	clear(t.touched)
	clear(t.offsetShards)

	if d == nil || len(d.Left) == 0 {
		return
	}

	t.undelivered = append(t.undelivered, *d)
	if t.announced { // else it goes with those of the former coordinator
		t.deliver(len(t.undelivered)-1, d.Left)
	}
}

// check returns why p may not act for the transactional id, or nil.
func (t *transaction) check(p metadata.Producer) *kerr.Error {
	switch {
	case t.row.Producer.ID < 0, p.ID != t.row.Producer.ID:
		return kerr.InvalidProducerIDMapping
	case p.Epoch != t.row.Producer.Epoch, p.Epoch > lastEpoch: // no producer was given one above it
		return kerr.ProducerFenced
	}
	return nil
}
