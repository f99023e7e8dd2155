package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// scope says who asks for partitions to be a part of a transaction, and what for.
type scope int8

const (
	// declared: the client names partitions before it writes there. Such a client has one epoch for
	// all its transactions.
	declared scope = iota
	// verified: the leader of a partition, or the coordinator of a group, asks whether the client
	// has declared it.
	verified
	// implied: that leader or coordinator adds it on behalf of a client that declares nothing. Such
	// a client has an epoch for each transaction (KIP-890). One client, @platformatic/kafka, has
	// one epoch for all, but looks the same here: it sends by itself the kind of AddPartitionsToTxn
	// that otherwise only brokers send, on behalf of their clients.
	implied
)

// add makes partitions a part of the running transaction, or begins one with them. With the scope
// verified it changes nothing, and only asks whether they are a part.
type add struct {
	reply      *coordinator.Reply[struct{}]
	producer   metadata.Producer
	partitions []metadata.TopicPartition
	offsets    []int32 // see Parts
	scope      scope
}

func (e add) refuse(t *transaction, err *kerr.Error) {
	t.do(answer[struct{}]{to: e.reply, err: err})
}

func (e add) applyTo(t *transaction, at coordinator.Moment) {
	if !t.admit(e, at) {
		return
	}
	if err := t.check(e.producer); err != nil {
		e.deny(t, at, err)
		return
	}

	switch {
	case e.scope == verified:
		e.verify(t, at)
	case t.undeliveredTo(e.producer, e.partitions):
		// The new records will have the epoch of the last transaction. If they came before its
		// marker, they would be committed or aborted with it.
		t.block(e, at)
	case e.known(t):
		e.join(t, at)
	default:
		e.remember(t, at)
	}
}

// deny refuses the request with err, which is final. While Postgres is away the client has to ask
// again instead: another broker may own the id by now, and know the producer better.
func (e add) deny(t *transaction, at coordinator.Moment, err *kerr.Error) {
	if at.Outage {
		err = kerr.CoordinatorNotAvailable
	}
	e.refuse(t, err)
}

// join makes the partitions and offsets a part of the transaction. The row in Postgres lists the
// partitions by now. It never lists groups.
func (e add) join(t *transaction, at coordinator.Moment) {
	t.touch(e.partitions, at)
	for _, shard := range e.offsets {
		t.offsetShards[shard] = true
	}
	t.do(answer[struct{}]{to: e.reply})
}

// verify tells the leader of a partition, or the coordinator of a group, whether the client has
// declared the partition or the group.
func (e add) verify(t *transaction, at coordinator.Moment) {
	// After a change of coordinators nobody knows which participants the transaction has
	// declared. Then all in the row count as declared.
	missing := slices.ContainsFunc(e.partitions, func(p metadata.TopicPartition) bool {
		return !t.touched[p] && !(t.writesUnknown && slices.Contains(t.row.Participants, p))
	})

	unannounced := slices.ContainsFunc(e.offsets, func(shard int32) bool { return !t.offsetShards[shard] })

	// The row does not list groups. A group counts as declared if a former coordinator may have
	// heard of it.
	if !t.mayRun() || missing || unannounced && !t.offsetsUnknown {
		e.deny(t, at, kerr.TransactionAbortable)
		return
	}

	t.do(answer[struct{}]{to: e.reply})
}

// known returns true if Postgres has all that a new coordinator would have to know about the
// transaction and the partitions.
func (e add) known(t *transaction) bool {
	if e.hasOneEpoch(t) && t.row.Outcome != metadata.Undecided {
		return false
	}

	// A new coordinator sends the markers of all decisions in the row again. A marker with the
	// epoch of this transaction would end this transaction, so the decision of that marker has to
	// leave the row first.
	return !slices.ContainsFunc(e.partitions, func(p metadata.TopicPartition) bool {
		return !slices.Contains(t.row.Participants, p) || listed(t.row.Decisions, e.producer, p)
	})
}

// hasOneEpoch returns true if the client is known to have one epoch for all its transactions. For
// such a client Postgres has to know that a transaction runs: if it did not, a new coordinator
// would take the EndTxn of this transaction for a repetition of the last one.
func (e add) hasOneEpoch(t *transaction) bool { return e.scope == declared || t.endedInThisEpoch() }

// remember saves which partitions the transaction may write to and, if the client has one epoch for
// all, that it runs. Then the partitions join the transaction.
func (e add) remember(t *transaction, at coordinator.Moment) {
	row := t.next()
	row.Participants = slices.Clone(row.Participants)
	for _, p := range e.partitions {
		if !slices.Contains(row.Participants, p) {
			row.Participants = append(row.Participants, p)
		}
		t.usedIn[p] = t.number // else this very write might forget it
	}

	if e.hasOneEpoch(t) {
		row.Outcome = metadata.Undecided
	}
	if !t.ongoing() {
		row.StartedAt = at.Now
	}

	t.saveFor(e, at, &change{
		row: row,
		then: func(t *transaction, at coordinator.Moment) {
			e.join(t, at)
		},
	}, nil)
}

// touch notes that the running transaction uses partitions. If none runs, one begins.
func (t *transaction) touch(partitions []metadata.TopicPartition, at coordinator.Moment) {
	t.idleAt = at.Now

	// A transaction that is only a guess counts as begun now: no probe has found one open.
	if !t.ongoing() {
		t.running = true
		t.startTime = at.Now
		t.number++
	}

	for _, p := range partitions {
		t.touched[p] = true
		t.usedIn[p] = t.number
	}
}

// heardOf returns true if the producer has made anything a part of the running transaction since
// this coordinator took over.
func (t *transaction) heardOf() bool { return len(t.touched)+len(t.offsetShards) > 0 }

// undeliveredTo returns true if one of the partitions still lacks the marker of a transaction that
// the producer has ended in its present epoch.
func (t *transaction) undeliveredTo(producer metadata.Producer, partitions []metadata.TopicPartition) bool {
	return slices.ContainsFunc(partitions, func(p metadata.TopicPartition) bool {
		return listed(t.undelivered, producer, p)
	})
}

// listed returns true if one of the decisions is about a transaction in the producer's present
// epoch, and lists p as a partition that lacks its marker. Decisions that fence do not count: their
// markers may name that epoch, too, but end a transaction of an earlier one. If the decisions are
// those of the row, the result can be out of date: the marker may have arrived since the row was
// written.
func listed(decisions []metadata.Decision, producer metadata.Producer, p metadata.TopicPartition) bool {
	return slices.ContainsFunc(decisions, func(d metadata.Decision) bool {
		return d.Producer == producer && !d.Fences && slices.Contains(d.Left, p)
	})
}
