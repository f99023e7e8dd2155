package txn

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// initialize asks for the transactional id on behalf of a producer (InitProducerId). The producer
// that had it before is fenced, and its transaction aborted.
type initialize struct {
	reply   *coordinator.Reply[metadata.Producer]
	timeout time.Duration

	// known is the producer that the client has been so far and wants to go on as (KIP-360). Its ID
	// is -1 if there is none.
	known metadata.Producer

	// freshID is a producer id that nobody has. It is used if epochs have run out, and for a
	// transactional id that has had no producer yet.
	freshID int64

	// firstID is txnrow.FirstProducerID.
	firstID int64
}

func (e initialize) refuse(t *transaction, err *kerr.Error) {
	t.do(answer[metadata.Producer]{to: e.reply, err: err})
}

func (e initialize) applyTo(t *transaction, at coordinator.Moment) {
	if !t.admitChange(e, at) {
		return
	}
	t.idleAt = at.Now

	if e.repeats(t) {
		handOver{e, t.row.Producer}.applyTo(t, at)
		return
	}
	if !e.mayTakeOver(t) {
		e.refuse(t, kerr.ProducerFenced)
		return
	}

	e.takeOver(t, at)
}

// takeOver makes the client the producer of the id. The same write ends its predecessor and aborts
// the running transaction.
func (e initialize) takeOver(t *transaction, at coordinator.Moment) {
	predecessor := t.row.Producer
	var abort *metadata.Decision
	switch {
	case e.mayLackEpochs(t):
		// A log would refuse an epoch below its own, and take the first batches of its own for duplicates. So all
		// epochs of the id end, with whatever is open in them.
		predecessor.Epoch = lastEpoch
		abort = &metadata.Decision{Producer: txnrow.FencingMarker(predecessor), Fences: true,
			Left: slices.Clone(t.row.Participants)}
	case t.running:
		abort = t.abortDecision()
	}
	row := t.nextAfter(abort)

	// Offsets are dropped even if no transaction runs. A client with one epoch for all transactions
	// may have ended one while some of its offsets were still on their way to Postgres: the group
	// would wait for a decision about them.
	var verdict *metadata.OffsetVerdict
	if t.stored {
		verdict = &metadata.OffsetVerdict{Producer: t.row.Producer}
	}

	// A client that has lost the answer asks again, and is recognised by Previous. So Previous must
	// not be a producer that the client never was. But @platformatic/kafka names producer 0 with
	// epoch 0 when it knows none. If Previous kept that, the next process of such a client, which
	// names the same, would pass for this one asking again.
	row.Previous = noProducer
	if e.known == t.row.Producer {
		row.Previous = e.known
	}
	row.Producer = successor(predecessor, e.freshID)
	row.Timeout = e.timeout
	row.Outcome = metadata.NoTransaction

	t.saveFor(e, at, &change{
		row: row,
		then: func(t *transaction, at coordinator.Moment) {
			t.end(abort)
			handOver{e, t.row.Producer}.applyTo(t, at)
		},
	}, verdict)
}

// mayLackEpochs returns true if Postgres may have forgotten later epochs of the row's producer.
func (e initialize) mayLackEpochs(t *transaction) bool {
	return txnrow.HasProducer(t.row) && t.row.Producer.ID < e.firstID
}

// handOver tells the client which producer it has become, once all markers are written. Until a
// leader has its marker, it acknowledges the predecessor's batches without asking the coordinator.
// That also holds for the marker of a time-out or a commit, and for a leader that is yet to be
// elected.
type handOver struct {
	initialize
	producer metadata.Producer // the row may name a later client's by the time of the answer
}

func (e handOver) applyTo(t *transaction, at coordinator.Moment) {
	if t.lacksMarkers() {
		t.block(e, at)
		return
	}
	t.do(answer[metadata.Producer]{to: e.reply, value: e.producer})
}

// repeats returns true if the client asks again because it has not heard the answer, to this
// request or to the EndTxn that gave it a new epoch. A client whose transaction has timed out looks
// the same. A client that has not heard of its new epoch runs no transaction in it, whatever a new
// coordinator has to assume.
func (e initialize) repeats(t *transaction) bool {
	return e.known.ID >= 0 && e.known == t.row.Previous && (!t.running || t.writesUnknown)
}

// mayTakeOver returns false if the client was a producer that another one has replaced meanwhile. A
// client that names none takes over in any case.
func (e initialize) mayTakeOver(t *transaction) bool {
	return e.known.ID < 0 || t.row.Producer.ID < 0 || e.known == t.row.Producer
}

// successor returns the producer that fences p: with the next epoch or, when there is none, another
// id.
func successor(p metadata.Producer, freshID int64) metadata.Producer {
	if p.ID < 0 || p.Epoch >= lastEpoch {
		return metadata.Producer{ID: freshID}
	}
	return metadata.Producer{ID: p.ID, Epoch: p.Epoch + 1}
}
