package txn

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

const (
	lastEpoch = txnrow.LastEpoch

	// A participant of a transactional id is a partition that the id's transactions may have
	// written to. The id's row in Postgres lists its participants. A participant is dropped from
	// the row when the last keptTransactions transactions have not used it.
	keptTransactions = 16

	// maxParked is how many requests for one transactional id may wait while its row is being
	// written to Postgres.
	maxParked = 100
)

// noProducer is the value of a Producer field that names no producer.
var noProducer = metadata.Producer{ID: -1, Epoch: -1}

// A transaction is the state machine of one transactional id. It keeps track of the producer that
// has the id now. The same machine serves all transactions of the id, one after the other.
//
// Each id belongs to a shard, and the broker that owns the shard is the id's coordinator.
type transaction struct {
	// row is the id's row, as Postgres has stored it. Its StartedAt is by the machine's clock.
	row metadata.Transaction
	// stored is false if Postgres has no row for the id.
	stored bool

	// running is true while a transaction is under way, or might be.
	//
	// Clients older than KIP-890 keep one epoch for all their transactions, so the epoch does not
	// tell a new transaction from the last one. When such a client begins a transaction, the
	// machine therefore marks it as open in Postgres: it sets the row's Outcome to Undecided. Newer
	// clients get a new epoch for each transaction, so the machine does not set Outcome to
	// Undecided when they begin one. Their row can look the same whether a transaction is open or
	// not.
	//
	// In a takeover, this broker becomes the id's coordinator, and loads the row. It then always
	// assumes that a transaction is under way. If the row has a start, or its Outcome is Undecided,
	// that is certain. Otherwise the coordinator only guesses that a transaction is open, until a
	// request of the producer or a probe of the participants settles the question.
	running bool

	// startTime is when the running transaction started. A takeover reads it from the row, or else
	// sets it to the current time. If the coordinator only guesses that a transaction is open, the
	// producer's next request to add a partition or offsets may be the real start. So that request
	// resets startTime.
	startTime time.Time

	// writesUnknown is true if, when this broker took over, it could only guess that a transaction
	// was running. The coordinator then has to assume that the producer has written to every
	// participant in the row, also to those that t.touched lacks.
	//
	// writesUnknown becomes false when the transaction ends. It also becomes false when the
	// participants' leaders have reported whether the producer has a transaction open (see probe).
	writesUnknown bool

	// probeAt is when a coordinator that only guesses asks the participants' leaders whether the
	// producer has a transaction open. probing is true while it waits for their answers.
	probeAt time.Time
	probing bool

	// touched are the participants that the running transaction uses, as far as this coordinator
	// knows.
	touched map[metadata.TopicPartition]bool

	// The machine gives each transaction a number. For each participant of the row, usedIn has the
	// number of the last transaction that used it.
	usedIn map[metadata.TopicPartition]int
	number int // the number of the running transaction, or else of the last one

	// The running transaction may have sent offsets for consumer groups. These offsets wait in
	// Postgres. Each of those groups belongs to a shard, which may be on any broker. offsetShards
	// is the set of these shards.
	offsetShards map[int32]bool
	// offsetsUnknown is true if t.offsetShards may be incomplete. That is so after every takeover:
	// the producer may have sent offsets before the takeover, and the row does not record for which
	// groups. The field stays true until the transaction ends, or until the coordinator learns that
	// no transaction was open.
	offsetsUnknown bool

	// undelivered are the decisions (commits or aborts) whose markers are not yet written to all of
	// their partitions. The row in Postgres may also list decisions that are delivered by now. The
	// next write of the row drops those. If nothing else causes a write before the time tidyAt, the
	// machine writes the row just for that. tidyAt is zero if there is nothing to drop.
	undelivered []metadata.Decision
	tidyAt      time.Time
	// deleted has the partitions of undelivered that belong to deleted topics. No producer waits for
	// these: deleting a topic that is offline has to end the wait.
	deleted map[metadata.TopicPartition]bool
	// announced is false from a takeover until the machine has resent the markers of the decisions
	// that the former coordinator left undelivered.
	announced bool
	// commitTime is the last Time that this machine has given a decision.
	commitTime int64

	writing     *change   // the write to Postgres that is under way, or nil
	parked      []request // requests that wait until that write is done
	pausedUntil time.Time // the end of the pause after a failed write (see writePause)
	moved       bool      // Postgres has refused a write because another broker owns this id's shard

	// blocked are the requests that wait for markers to be written. They wait until giveUpAt at the
	// latest. giveUpAt is zero if no request waits.
	blocked  []request
	giveUpAt time.Time

	idleAt time.Time     // when a client last used the id
	expiry time.Duration // for how long the id is remembered after that

	effects []effect // what the current Step will return
}

// A change is a write to Postgres that is under way, with the functions to call when it ends.
type change struct {
	row  metadata.Transaction                        // the row that is being written
	then func(t *transaction, at coordinator.Moment) // called when Postgres has the row; may be nil
	fail func(err *kerr.Error)                       // called if the write fails; nil if no request waits
	gone bool                                        // this write deletes the row
}

// An event is something that happens to a transactional id.
type event interface {
	applyTo(t *transaction, at coordinator.Moment)
}

// A request is an event whose sender waits for an answer.
type request interface {
	event
	// refuse answers with an error.
	refuse(t *transaction, err *kerr.Error)
}

func newTransaction(id string, shard int32, expiry time.Duration, at coordinator.Moment) *transaction {
	return &transaction{
		row:          metadata.Transaction{ID: id, Shard: shard, Producer: noProducer, Previous: noProducer},
		touched:      map[metadata.TopicPartition]bool{},
		deleted:      map[metadata.TopicPartition]bool{},
		usedIn:       map[metadata.TopicPartition]int{},
		offsetShards: map[int32]bool{},
		announced:    true,
		idleAt:       at.Now,
		expiry:       expiry,
	}
}

// Step implements coordinator.Machine.
func (t *transaction) Step(e event, at coordinator.Moment) []effect {
	t.effects = nil
	e.applyTo(t, at)
	t.resume(at)
	return t.effects
}

// Disposable implements coordinator.Machine.
func (t *transaction) Disposable() bool {
	return !t.stored && t.writing == nil && len(t.parked) == 0
}

// ongoing returns true if a transaction certainly runs. It returns false if none runs, or if the
// transaction is only a guess.
func (t *transaction) ongoing() bool { return t.running && (!t.writesUnknown || t.heardOf()) }

// State implements coordinator.Machine, with Kafka's names.
func (t *transaction) State() string {
	switch {
	case t.ongoing():
		return "Ongoing"
	case len(t.undelivered) > 0 && t.undelivered[len(t.undelivered)-1].Commit:
		return "PrepareCommit"
	case len(t.undelivered) > 0:
		return "PrepareAbort"
	case t.row.Outcome == metadata.Committed:
		return "CompleteCommit"
	case t.row.Outcome == metadata.Aborted:
		return "CompleteAbort"
	}
	return "Empty"
}

func (t *transaction) do(e effect) { t.effects = append(t.effects, e) }

// admit returns true if a request can be handled now. Otherwise admit refuses the request, or parks
// it until the current write is done.
func (t *transaction) admit(r request, at coordinator.Moment) bool {
	// If t.moved is set, another broker has the shard, even if this broker's copy of the metadata
	// does not show that yet. The producer may have got a new epoch from that broker. This state
	// machine does not know the new epoch, and would wrongly fence the producer. So the client
	// hears NOT_COORDINATOR.
	if t.moved {
		r.refuse(t, kerr.NotCoordinator)
		return false
	}

	if t.writing == nil {
		return true
	}

	// During an outage the request is not parked: the write cannot finish until Postgres is back,
	// and the client may have given up by then.
	if at.Outage {
		r.refuse(t, kerr.CoordinatorNotAvailable)
		return false
	}

	if len(t.parked) >= maxParked {
		r.refuse(t, kerr.ConcurrentTransactions)
		return false
	}

	t.parked = append(t.parked, r)
	return false
}

// admitChange is admit for InitProducerId and EndTxn. While Postgres is away, it refuses them at
// once. The machine's state may be stale then: another broker may have taken over the id, and the
// producer may have gone on there.
func (t *transaction) admitChange(r request, at coordinator.Moment) bool {
	if at.Outage {
		r.refuse(t, kerr.CoordinatorNotAvailable)
		return false
	}
	return t.admit(r, at)
}

// resume goes on with requests that had to wait.
func (t *transaction) resume(at coordinator.Moment) {
	for len(t.parked) > 0 && t.writing == nil {
		next := t.parked[0]
		t.parked = t.parked[1:]
		next.applyTo(t, at)
	}
}

// saveFor saves a change on behalf of a request. If the write fails, the request is refused. While
// Postgres is away, saveFor refuses the request at once, so that the client asks again instead of
// waiting.
func (t *transaction) saveFor(r request, at coordinator.Moment, c *change, verdict *metadata.OffsetVerdict) {
	if at.Outage {
		r.refuse(t, kerr.CoordinatorNotAvailable)
		return
	}
	c.fail = func(err *kerr.Error) { r.refuse(t, err) }
	t.save(c, verdict)
}

// save writes the row of c to Postgres. In the same SQL transaction, verdict commits or drops the
// offsets that the producer has sent. If verdict is nil, the offsets stay as they are. REQUIRES: no
// other write is under way.
func (t *transaction) save(c *change, verdict *metadata.OffsetVerdict) {
	c.row.Version++
	c.row.Participants = t.participantsWorthKeeping(c.row.Participants)

	// Every write also removes the delivered decisions from the row (see t.next). So the separate
	// write that was planned for that at tidyAt is no longer needed.
	t.tidyAt = time.Time{}
	t.writing = c
	t.do(write{metadata.TransactionWrite{Transaction: c.row, Offsets: verdict, Delete: c.gone}})
}

// participantsWorthKeeping returns those participants that a recent transaction has used.
func (t *transaction) participantsWorthKeeping(all []metadata.TopicPartition) []metadata.TopicPartition {
	return slices.DeleteFunc(slices.Clone(all), func(p metadata.TopicPartition) bool {
		return !t.touched[p] && t.number-t.usedIn[p] > keptTransactions
	})
}

// next returns a copy of the row, to be changed and saved. It lists only the decisions that are
// undelivered now. Each write during a transaction records its start.
func (t *transaction) next() metadata.Transaction {
	row := t.row
	row.Decisions = slices.Clone(t.undelivered)
	if t.ongoing() {
		row.StartedAt = t.startTime
	}
	return row
}

// nextAfter is next for a write that ends the running transaction with d. d is nil if none runs.
func (t *transaction) nextAfter(d *metadata.Decision) metadata.Transaction {
	row := t.next()
	row.StartedAt = time.Time{}
	if d != nil && len(d.Left) > 0 {
		row.Decisions = append(row.Decisions, *d)
	}
	return row
}

// written is the result of the write that is under way.
type written struct{ err *kerr.Error }

func (e written) applyTo(t *transaction, at coordinator.Moment) {
	done := t.writing
	t.writing = nil

	if e.err != nil {
		t.pausedUntil = at.Now.Add(writePause)
		t.moved = e.err == kerr.NotCoordinator
		if done.fail != nil {
			done.fail(e.err)
		}
		return
	}

	// If the write has deleted the row, the machine starts afresh, as if nobody had used the id. It
	// keeps the parked requests, and handles them afterwards.
	if done.gone {
		waiting := t.parked
		effects := t.effects
		*t = *newTransaction(t.row.ID, t.row.Shard, t.expiry, at)
		t.parked = waiting
		t.effects = effects
		return
	}

	t.row = done.row
	t.stored = true
	if done.then != nil {
		done.then(t, at)
	}
}

// delayed says that the current write has taken so long that clients should no longer wait for it.
// The write itself goes on: a client that asks again finds out how it ended.
type delayed struct{}

func (delayed) applyTo(t *transaction, _ coordinator.Moment) {
	if t.writing != nil && t.writing.fail != nil {
		t.writing.fail(kerr.CoordinatorNotAvailable)
		t.writing.fail = nil
	}

	// Parked requests wait for the same write.
	for _, r := range t.parked {
		r.refuse(t, kerr.CoordinatorNotAvailable)
	}
	t.parked = nil
}

// An effect is something that the machine asks for. The machine only decides. coordinator.Shell
// runs the machine, and passes each effect to Config.CarryOut.
type effect interface {
	carryOut(c *Coordinator, s *coordinator.Shard[event], id string)
}

// answer gives a requester what it has asked for.
type answer[T any] struct {
	to    *coordinator.Reply[T]
	value T
	err   *kerr.Error
}

// write persists the row. The machine gets the result in an event of type written.
type write struct{ metadata.TransactionWrite }

// deliver asks the partitions' leaders to write the markers of a decision. Events of type delivered
// then tell the machine which partitions are done: those that have the marker, and those that no
// longer need it.
type deliver struct{ metadata.Decision }

// probe asks the leader of each participant whether the producer has a transaction open in that
// partition. It also asks Postgres whether the producer has sent offsets that wait for a commit or
// an abort. The machine gets the answer in an event of type probed.
type probe struct {
	producer     metadata.Producer
	participants []metadata.TopicPartition
}
