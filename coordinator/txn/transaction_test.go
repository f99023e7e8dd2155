package txn

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

var (
	topic = uuid.MustParse("00000000-0000-0000-0000-000000000001")
	p0    = metadata.TopicPartition{TopicID: topic, Partition: 0}
	p1    = metadata.TopicPartition{TopicID: topic, Partition: 1}
	p2    = metadata.TopicPartition{TopicID: topic, Partition: 2}
	noID  = metadata.Producer{ID: -1, Epoch: -1}
)

// expiry is for how long an id is remembered that nobody uses.
const expiry = time.Hour

// A stage plays a transactional id's coordinator, Postgres and the leaders. Writes succeed at once
// unless slow is set.
type stage struct {
	t       *testing.T
	machine *transaction
	now     time.Time
	slow    bool
	outage  bool // Postgres is away

	postgres  metadata.Transaction
	settled   []metadata.OffsetVerdict
	writes    int
	delivered []metadata.Decision // orders to write markers
	probes    int
}

func newStage(t *testing.T) *stage {
	s := &stage{t: t, now: time.Unix(1e9, 0)}
	s.machine = newTransaction("id", 0, expiry, s.moment())
	return s
}

func (s *stage) moment() coordinator.Moment { return coordinator.Moment{Now: s.now, Outage: s.outage} }

// send gives the machine an event, and does what it wants to have done.
func (s *stage) send(e event) {
	s.t.Helper()
	for _, effect := range s.machine.Step(e, s.moment()) {
		switch effect := effect.(type) {
		case write:
			s.writes++
			s.postgres = effect.Transaction
			if effect.Offsets != nil {
				s.settled = append(s.settled, *effect.Offsets)
			}
			if !s.slow {
				s.send(written{})
			}
		case deliver:
			s.delivered = append(s.delivered, effect.Decision)
		case probe:
			s.probes++
		default:
			effect.carryOut(nil, nil, "id") // an answer
		}
	}
}

// takeMarkers has the leaders write all markers that were ordered, and those that are ordered then.
func (s *stage) takeMarkers() {
	s.t.Helper()
	for i := 0; i < len(s.delivered); i++ {
		s.send(delivered{s.delivered[i].Producer, s.delivered[i].Left})
	}
}

// outcome is what a requester has heard; waits if that is nothing yet.
type outcome[T any] struct {
	value T
	err   *kerr.Error
	waits bool
}

func heard[T any](reply *coordinator.Reply[T]) outcome[T] {
	value, err, ok := reply.Poll()
	return outcome[T]{value, err, !ok}
}

// askToInitialize sends InitProducerId, whose answer may have to wait for markers.
func (s *stage) askToInitialize(known metadata.Producer) *coordinator.Reply[metadata.Producer] {
	s.t.Helper()
	reply := coordinator.NewReply[metadata.Producer]()
	s.send(initialize{reply: reply, timeout: time.Minute, known: known, freshID: 7})
	return reply
}

// initialize is askToInitialize with leaders that write the markers which the answer waits for.
func (s *stage) initialize(known metadata.Producer) outcome[metadata.Producer] {
	s.t.Helper()
	reply := s.askToInitialize(known)
	if at := heard(reply); !at.waits {
		return at
	}
	s.send(tick{})
	s.takeMarkers()
	return heard(reply)
}

func (s *stage) add(scope scope, p metadata.Producer, partitions ...metadata.TopicPartition) outcome[struct{}] {
	s.t.Helper()
	reply := coordinator.NewReply[struct{}]()
	s.send(add{reply: reply, producer: p, partitions: partitions, scope: scope})
	return heard(reply)
}

func (s *stage) addOffsets(scope scope, p metadata.Producer, group string) outcome[struct{}] {
	s.t.Helper()
	reply := coordinator.NewReply[struct{}]()
	s.send(add{reply: reply, producer: p, offsets: OffsetsOf(group).Offsets, scope: scope})
	return heard(reply)
}

func (s *stage) finish(p metadata.Producer, commit, renews bool) outcome[metadata.Producer] {
	s.t.Helper()
	reply := coordinator.NewReply[metadata.Producer]()
	s.send(finish{reply: reply, producer: p, commit: commit, renews: renews, freshID: 8})
	return heard(reply)
}

func want[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// TestOneWriteForEachTransaction: a producer that uses the same partitions again and again costs
// one write for each transaction, and begins the next one while the markers of the last one are on
// their way.
func TestOneWriteForEachTransaction(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	want(t, "first producer", producer, metadata.Producer{ID: 7})
	want(t, "first partitions", s.add(implied, producer, p0, p1), outcome[struct{}]{})
	producer = s.finish(producer, true, true).value
	want(t, "epoch after the first transaction", producer, metadata.Producer{ID: 7, Epoch: 1})

	before := s.writes
	want(t, "the same partition again", s.add(implied, producer, p0), outcome[struct{}]{})
	next := s.finish(producer, true, true)
	want(t, "second transaction", next, outcome[metadata.Producer]{value: metadata.Producer{ID: 7, Epoch: 2}})
	want(t, "writes of the second transaction", s.writes-before, 1)

	s.send(delivered{metadata.Producer{ID: 7, Epoch: 1}, []metadata.TopicPartition{p0, p1}})
	want(t, "markers", s.delivered, []metadata.Decision{
		{Producer: metadata.Producer{ID: 7, Epoch: 1}, Fences: true, Commit: true,
			Left: []metadata.TopicPartition{p0, p1}},
		{Producer: metadata.Producer{ID: 7, Epoch: 2}, Fences: true, Commit: true, Left: []metadata.TopicPartition{p0}},
	})
	want(t, "offsets", s.settled, []metadata.OffsetVerdict{
		{Producer: metadata.Producer{ID: 7}, Commit: true},
		{Producer: metadata.Producer{ID: 7, Epoch: 1}, Commit: true},
	})
	want(t, "decisions that a new coordinator would deliver", len(s.postgres.Decisions), 2)
}

// TestOneEpochForAll: the records of such a client's next transaction must not come before the
// marker of the last one, for they look the same. Partitions that have theirs may go on.
// @platformatic/kafka asks for partitions as the leaders do for clients with an epoch for each
// transaction.
func TestOneEpochForAll(t *testing.T) {
	for name, scope := range map[string]scope{"most": declared, "platformatic": implied} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(scope, producer, p0, p1)
			want(t, "commit", s.finish(producer, true, false), outcome[metadata.Producer]{value: producer})
			want(t, "commit again", s.finish(producer, true, false), outcome[metadata.Producer]{value: producer})

			s.send(delivered{producer, []metadata.TopicPartition{p1}})
			want(t, "a partition with its marker", s.add(scope, producer, p1), outcome[struct{}]{})
			reply := coordinator.NewReply[struct{}]()
			s.send(add{reply: reply, producer: producer, partitions: []metadata.TopicPartition{p0}, scope: scope})
			want(t, "a partition without", heard(reply).waits, true)

			s.send(delivered{producer, []metadata.TopicPartition{p0}})
			want(t, "the same when its marker is there", heard(reply), outcome[struct{}]{})
			want(t, "decisions that a new coordinator would deliver", len(s.postgres.Decisions), 0)
		})
	}
}

// TestOneEpochAtAnotherCoordinator: the end of a transaction is not taken for that of the one
// before, asked for again.
func TestOneEpochAtAnotherCoordinator(t *testing.T) {
	for name, scope := range map[string]scope{"most": declared, "platformatic": implied} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(scope, producer, p0)
			s.finish(producer, true, false)
			s.takeMarkers()
			s.add(scope, producer, p0)

			s.machine = restore(s.postgres, s.now, time.Hour, s.moment())
			ordered := len(s.delivered)
			want(t, "commit", s.finish(producer, true, false), outcome[metadata.Producer]{value: producer})
			want(t, "decisions about it", s.delivered[ordered:],
				[]metadata.Decision{{Producer: producer, Commit: true, Left: []metadata.TopicPartition{p0},
					Time: s.now.UnixMilli()}})
		})
	}
}

// TestOffsetsOfAnAbortedTransaction: a client with one epoch for all transactions sends offsets,
// aborts, and begins the next transaction. If the offsets come only then, they must not be
// committed with it.
func TestOffsetsOfAnAbortedTransaction(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.addOffsets(declared, producer, "readers")
	want(t, "offsets of the transaction", s.addOffsets(verified, producer, "readers"), outcome[struct{}]{})
	want(t, "those of another group", s.addOffsets(verified, producer, "others").err, kerr.TransactionAbortable)

	s.finish(producer, false, false)
	s.add(declared, producer, p0)
	want(t, "late offsets", s.addOffsets(verified, producer, "readers").err, kerr.TransactionAbortable)

	request := joinRequest(&metadata.Image{}, "id", producer, OffsetsOf("readers"), false)
	want(t, "what another broker asks about", request.Transactions[0].Topics[0].Topic, OffsetsTopic)

	s.addOffsets(declared, producer, "readers")
	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	want(t, "offsets at the next coordinator", s.addOffsets(verified, producer, "readers"), outcome[struct{}]{})
}

// TestReplacedProducer: whoever asks for the id fences its predecessor, whose transaction is
// aborted.
func TestReplacedProducer(t *testing.T) {
	s := newStage(t)
	old := s.initialize(noID).value
	s.add(implied, old, p0)

	successor := s.initialize(noID).value
	want(t, "successor", successor, metadata.Producer{ID: 7, Epoch: 1})
	want(t, "markers", s.delivered,
		[]metadata.Decision{{Producer: successor, Fences: true, Left: []metadata.TopicPartition{p0}}})
	want(t, "offsets", s.settled, []metadata.OffsetVerdict{{Producer: old}})
	want(t, "commit of the old one", s.finish(old, true, true).err, kerr.ProducerFenced)
	want(t, "partitions of the old one", s.add(implied, old, p1).err, kerr.ProducerFenced)
	want(t, "the old one wants the id back", s.initialize(old).err, kerr.ProducerFenced)
}

// TestReplacedWithOffsetsOnly: a transaction that wrote to no partition has nobody to send markers
// to. Its row must not list a decision that nobody ever delivers: the id would be kept for ever.
func TestReplacedWithOffsetsOnly(t *testing.T) {
	s := newStage(t)
	s.add(declared, s.initialize(noID).value)
	s.initialize(noID)
	want(t, "decisions to deliver", len(s.postgres.Decisions), 0)

	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.send(tick{})
	want(t, "state at the next coordinator", s.machine.State(), "Empty")
}

// TestLateOffsets: offsets of a client with one epoch may come into Postgres when the transaction
// has ended. The next producer with the id drops them.
func TestLateOffsets(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(declared, producer, p0)
	s.finish(producer, false, false)
	s.settled = nil
	s.initialize(noID)
	want(t, "offsets", s.settled, []metadata.OffsetVerdict{{Producer: producer}})
}

// TestBackAsItsIDExpires: a producer ends a transaction while its id is being removed. It hears
// that the id is not known any more, whether the row has gone before or after, and no row comes
// back.
func TestBackAsItsIDExpires(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.now = s.now.Add(expiry)
	s.slow = true
	s.send(tick{})
	late := coordinator.NewReply[metadata.Producer]()
	s.send(finish{reply: late, producer: producer, renews: true})
	want(t, "while the row goes", heard(late).waits, true)

	writes := s.writes
	s.send(written{})
	want(t, "when it is gone", heard(late).err, kerr.InvalidProducerIDMapping)
	want(t, "rows written after it", s.writes, writes)
	want(t, "disposable", s.machine.Disposable(), true)
}

// TestLostAnswers: a client that asks again hears the same, and nothing happens twice.
func TestLostAnswers(t *testing.T) {
	s := newStage(t)
	first := s.initialize(noID).value
	second := s.initialize(first)
	want(t, "a new epoch", second.value.Epoch, int16(1))
	want(t, "the same question again", s.initialize(first), second)

	s.add(implied, second.value, p0)
	done := s.finish(second.value, true, true)
	want(t, "commit again", s.finish(second.value, true, true), done)
	want(t, "abort after the commit", s.finish(second.value, false, true).err, kerr.InvalidTxnState)
	want(t, "markers", len(s.delivered), 1)
}

// TestInventedProducer: @platformatic/kafka names producer 0 with epoch 0 when it knows none. Its
// next process does the same, and must not get the epoch of the last one. Kafka refuses it, too.
func TestInventedProducer(t *testing.T) {
	s := newStage(t)
	invented := metadata.Producer{}
	want(t, "a new id", s.initialize(invented).value, metadata.Producer{ID: 7})
	want(t, "the next process", s.initialize(invented).err, kerr.ProducerFenced)
}

// TestCoordinatorMoves: the next coordinator delivers what its predecessor decided, and does not
// know whether another transaction has begun. It commits what the producer says it has written.
func TestCoordinatorMoves(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p0, p1)
	producer = s.finish(producer, true, true).value
	s.add(implied, producer, p0)

	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.delivered = nil
	s.send(tick{})
	want(t, "markers that may be missing", len(s.delivered), 1)

	producer = s.finish(producer, true, true).value
	want(t, "epoch", producer.Epoch, int16(2))
	s.send(delivered{s.delivered[0].Producer, s.delivered[0].Left})
	want(t, "participants of the second transaction", s.delivered[1].Left, []metadata.TopicPartition{p0, p1})
}

// TestLostAnswerOfAnotherCoordinator: a client that has not heard its new epoch asks the next
// coordinator, which must not take it for one that was replaced.
func TestLostAnswerOfAnotherCoordinator(t *testing.T) {
	for _, lost := range []string{"InitProducerId", "EndTxn"} {
		t.Run(lost, func(t *testing.T) {
			s := newStage(t)
			known := s.initialize(noID).value
			var next metadata.Producer
			if lost == "EndTxn" {
				s.add(implied, known, p0)
				next = s.finish(known, true, true).value
			} else {
				next = s.initialize(known).value
			}

			s.machine = restore(s.postgres, s.now, expiry, s.moment())
			s.send(tick{})
			want(t, "asked again", s.initialize(known), outcome[metadata.Producer]{value: next})
		})
	}
}

// TestMarkersKeepTheirOrder: a commit is on its way when its coordinator dies, and the producer is
// replaced. The next coordinator does not know where a transaction runs, and aborts in all
// partitions; but the abort must not come before the commit anywhere.
func TestMarkersKeepTheirOrder(t *testing.T) {
	for _, renews := range []bool{true, false} {
		t.Run(fmt.Sprintf("renews %v", renews), func(t *testing.T) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(declared, producer, p0, p1)
			s.finish(producer, true, renews)
			commit := s.delivered[0]
			s.send(delivered{commit.Producer, []metadata.TopicPartition{p1}})

			s.machine = restore(s.postgres, s.now, expiry, s.moment())
			s.delivered = nil
			s.send(tick{})
			s.askToInitialize(noID)
			want(t, "partitions that get the commit at once", s.delivered[0].Left, []metadata.TopicPartition{p0, p1})
			want(t, "orders", len(s.delivered), 1)

			s.send(delivered{commit.Producer, []metadata.TopicPartition{p0}})
			want(t, "orders when one has the commit", len(s.delivered), 2)
			want(t, "partitions that get the abort then", s.delivered[1].Left, []metadata.TopicPartition{p0})
			want(t, "commit", s.delivered[1].Commit, false)
		})
	}
}

// TestRepeatedEndAtAnotherCoordinator: a client with one epoch for all transactions has not heard
// that its transaction is aborted. A second abort could come into a log after the first records of
// the next transaction.
func TestRepeatedEndAtAnotherCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(declared, producer, p0)
	s.finish(producer, false, false)

	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.delivered = nil
	s.send(tick{})
	want(t, "abort again", s.finish(producer, false, false), outcome[metadata.Producer]{value: producer})
	want(t, "commit after the abort", s.finish(producer, true, false).err, kerr.InvalidTxnState)
	want(t, "markers", len(s.delivered), 1)
	want(t, "decisions", len(s.postgres.Decisions), 1)
}

// TestMarkerOfAnotherCoordinator: a client with one epoch for all transactions goes on in a
// partition only when Postgres does not list the last marker any more. Else the next coordinator
// would send it again, and end the new transaction.
func TestMarkerOfAnotherCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(declared, producer, p0, p1)
	s.finish(producer, true, false)
	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.send(tick{})
	s.send(delivered{producer, []metadata.TopicPartition{p0}})
	want(t, "partition", s.add(declared, producer, p0), outcome[struct{}]{})
	want(t, "markers that Postgres lists", s.postgres.Decisions[0].Left, []metadata.TopicPartition{p1})
}

// TestIdleProducerIsNotFenced: after a change of coordinators nobody knows whether a transaction
// runs. The leaders do.
func TestIdleProducerIsNotFenced(t *testing.T) {
	for _, c := range []struct {
		name  string
		found probed
		epoch int16
	}{
		{"nothing is open", probed{known: true}, 1},
		{"something is open", probed{open: true}, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(implied, producer, p0)
			s.finish(producer, true, true)

			s.machine = restore(s.postgres, s.now, expiry, s.moment())
			s.send(tick{})
			s.now = s.now.Add(2 * time.Minute)
			s.send(tick{})
			want(t, "questions", s.probes, 1)
			s.send(c.found)
			s.send(tick{})
			want(t, "epoch", s.postgres.Producer.Epoch, c.epoch)
		})
	}
}

// TestTimeout: a transaction that lasts too long is aborted, and its epoch is over.
func TestTimeout(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p0)
	want(t, "deadline", s.machine.Deadline(), s.now.Add(time.Minute))

	s.now = s.now.Add(time.Minute)
	s.send(tick{})
	want(t, "aborted", len(s.delivered) == 1 && !s.delivered[0].Commit, true)
	want(t, "commit", s.finish(producer, true, true).err, kerr.InvalidTxnState)
	want(t, "a partition", s.add(implied, producer, p0).err, kerr.ProducerFenced)
}

// TestAfterATimeout: a producer whose transaction has timed out gets the next epoch when it asks
// for it, unless another producer has taken over. The answers are those of Kafka 4.3.
func TestAfterATimeout(t *testing.T) {
	for name, move := range map[string]bool{"the same coordinator": false, "another one": true} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			old := s.initialize(noID).value
			s.add(declared, old, p0)
			s.now = s.machine.Deadline()
			s.send(tick{})
			if move {
				s.machine = restore(s.postgres, s.now, expiry, s.moment())
			}

			next := outcome[metadata.Producer]{value: metadata.Producer{ID: 7, Epoch: 1}}
			want(t, "commit, one epoch for all", s.finish(old, true, false).err, kerr.ProducerFenced)
			want(t, "abort, one epoch for all", s.finish(old, false, false).err, kerr.ProducerFenced)
			want(t, "commit, an epoch for each", s.finish(old, true, true).err, kerr.InvalidTxnState)
			want(t, "abort, an epoch for each", s.finish(old, false, true), next)
			want(t, "InitProducerId", s.initialize(old), next)

			s.initialize(noID)
			want(t, "abort when it is replaced", s.finish(old, false, true).err, kerr.ProducerFenced)
			want(t, "InitProducerId when it is replaced", s.initialize(old).err, kerr.ProducerFenced)
		})
	}
}

// TestRefusedTimeout: Postgres refuses what the coordinator writes of its own accord, as the shard
// has another owner by now. The coordinator does not try again at once, for its image may be old
// for long.
func TestRefusedTimeout(t *testing.T) {
	for name, begin := range map[string]func(s *stage, p metadata.Producer){
		"timeout": func(s *stage, p metadata.Producer) { s.add(implied, p, p0) },
		"expiry":  func(*stage, metadata.Producer) {},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			begin(s, s.initialize(noID).value)
			s.now = s.machine.Deadline()
			s.slow = true
			writes := s.writes
			s.send(tick{})
			s.send(written{kerr.NotCoordinator})
			want(t, "deadline", s.machine.Deadline(), s.now.Add(writePause))

			s.send(tick{})
			want(t, "writes before it", s.writes-writes, 1)
			s.now = s.machine.Deadline()
			s.send(tick{})
			want(t, "writes after it", s.writes-writes, 2)
		})
	}
}

// TestForgottenEpochs: a producer id from before Postgres has lost commits is replaced, once. Its last marker ends
// every epoch in every participant, also if no transaction is known to run.
func TestForgottenEpochs(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	old := s.initialize(noID).value
	s.add(declared, old, p0, p1)
	s.finish(old, true, false)
	s.takeMarkers()
	s.delivered = nil

	takeOver := func(freshID int64) metadata.Producer {
		reply := coordinator.NewReply[metadata.Producer]()
		s.send(initialize{reply: reply, timeout: time.Minute, known: noID, freshID: freshID, firstID: 100})
		s.send(tick{})
		s.takeMarkers()
		return heard(reply).value
	}
	want(t, "the first successor", takeOver(100), metadata.Producer{ID: 100})
	want(t, "markers", s.delivered, []metadata.Decision{{Producer: metadata.Producer{ID: old.ID, Epoch: lastEpoch + 1},
		Fences: true, Left: []metadata.TopicPartition{p0, p1}}})
	want(t, "the second successor", takeOver(101), metadata.Producer{ID: 100, Epoch: 1})
}

// TestEpochsRunOut: after the last epoch the producer goes on with another id.
func TestEpochsRunOut(t *testing.T) {
	s := newStage(t)
	s.initialize(noID)
	s.machine.row.Producer.Epoch = lastEpoch
	producer := s.machine.row.Producer
	s.add(implied, producer, p0)
	want(t, "next producer", s.finish(producer, true, true).value, metadata.Producer{ID: 8})
	want(t, "commit again", s.finish(producer, true, true).value, metadata.Producer{ID: 8})
	want(t, "marker", s.delivered[0].Producer, metadata.Producer{ID: 7, Epoch: lastEpoch + 1})
}

// TestEpochsRunOutByATimeout: the coordinator aborts the transaction of a producer in its last
// epoch. Whoever coordinates the id then, the next producer has another id, and no marker has an
// epoch below those before.
func TestEpochsRunOutByATimeout(t *testing.T) {
	for name, move := range map[string]bool{"the same coordinator": false, "another one": true} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			s.initialize(noID)
			s.machine.row.Producer = metadata.Producer{ID: 6, Epoch: lastEpoch}
			producer := s.machine.row.Producer
			s.add(implied, producer, p0)
			s.now = s.machine.Deadline()
			s.send(tick{})
			s.takeMarkers()
			want(t, "commit", s.finish(producer, true, true).err, kerr.ProducerFenced)

			if move {
				s.machine = restore(s.postgres, s.now, expiry, s.moment())
			}
			want(t, "next producer", s.initialize(noID).value, metadata.Producer{ID: 7})
			s.send(tick{})
			s.takeMarkers()
			for _, d := range s.delivered {
				want(t, "marker", d.Producer, metadata.Producer{ID: 6, Epoch: lastEpoch + 1})
			}
		})
	}
}

// TestNobodyHasTheEpochOfAMarker: after a timeout in the last epoch the id has an epoch that no
// producer was given, and none can be above it.
func TestNobodyHasTheEpochOfAMarker(t *testing.T) {
	s := newStage(t)
	s.initialize(noID)
	s.machine.row.Producer.Epoch = lastEpoch + 1
	made := s.machine.row.Producer
	want(t, "a partition", s.add(declared, made, p0).err, kerr.ProducerFenced)
	want(t, "an end", s.finish(made, false, true).err, kerr.ProducerFenced)
}

// TestAnEndWithoutAProducer: a client that names no producer does not learn which one the id has,
// whatever became of the last transaction.
func TestAnEndWithoutAProducer(t *testing.T) {
	for name, end := range map[string]func(s *stage, p metadata.Producer){
		"timeout":   func(s *stage, _ metadata.Producer) { s.now = s.machine.Deadline(); s.send(tick{}) },
		"one epoch": func(s *stage, p metadata.Producer) { s.finish(p, false, false) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(declared, producer, p0)
			end(s, producer)
			want(t, "abort", s.finish(noID, false, true).err, kerr.InvalidProducerIDMapping)
		})
	}
}

// TestSlowPostgres: requests wait for the write before them. When that takes too long their clients
// are told to ask again, and find the decision made.
func TestSlowPostgres(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p0)
	s.slow = true
	reply := coordinator.NewReply[metadata.Producer]()
	s.send(finish{reply: reply, producer: producer, commit: true, renews: true})
	want(t, "while Postgres writes", heard(reply).waits, true)

	s.send(delayed{})
	want(t, "when that takes long", heard(reply).err, kerr.CoordinatorNotAvailable)
	s.slow = false
	s.send(written{})
	want(t, "asked again", s.finish(producer, true, true).value, metadata.Producer{ID: 7, Epoch: 1})
	want(t, "markers", len(s.delivered), 1)
}

// TestForgottenParticipants: partitions that a producer has left behind are not in its row for
// ever.
func TestForgottenParticipants(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p1)
	for range keptTransactions + 2 {
		s.add(implied, producer, p0)
		producer = s.finish(producer, true, true).value
	}
	want(t, "participants", slices.Contains(s.postgres.Participants, p1), false)
}

// TestUsedAgainInTime: a partition is about to be forgotten, and is used again together with one
// that is new. Both get their marker.
func TestUsedAgainInTime(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p1)
	producer = s.finish(producer, true, true).value
	for range keptTransactions {
		s.add(implied, producer, p0)
		producer = s.finish(producer, true, true).value
	}

	s.takeMarkers()
	s.add(implied, producer, p0)
	s.add(implied, producer, p1, p2)
	s.finish(producer, true, true)
	last := s.postgres.Decisions[len(s.postgres.Decisions)-1]
	want(t, "partitions that get the marker", last.Left, []metadata.TopicPartition{p1, p0, p2})
}

// TestOneEpochWithoutDeclaring: @platformatic/kafka asks for partitions as the leaders do for
// clients with an epoch for each transaction, and ends its transactions as the others.
func TestOneEpochWithoutDeclaring(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	for number := range 2 {
		s.add(implied, producer, p0)
		want(t, "commit", s.finish(producer, true, false), outcome[metadata.Producer]{value: producer})
		want(t, "decisions", len(s.delivered), number+1)
		s.send(delivered{producer, []metadata.TopicPartition{p0}})
	}
}

// TestFlinkRestoresCheckpoint: Flink begins transactions with an epoch for each, and commits them
// without taking a new one when it restores a checkpoint. The coordinator may be another one then.
func TestFlinkRestoresCheckpoint(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	for range 2 {
		s.add(implied, producer, p0)
		producer = s.finish(producer, true, true).value
		s.takeMarkers()
	}
	s.add(implied, producer, p0)

	s.machine = restore(s.postgres, s.now, time.Hour, s.moment())
	s.send(tick{})
	s.takeMarkers()
	for _, when := range []string{"commit", "commit again"} {
		want(t, when, s.finish(producer, true, false), outcome[metadata.Producer]{value: producer})
		s.takeMarkers()
		want(t, when+": last marker", s.delivered[len(s.delivered)-1],
			metadata.Decision{Producer: producer, Commit: true, Left: []metadata.TopicPartition{p0},
				Time: s.now.UnixMilli()})
	}
}

func TestACommitWaitsForItsMarkersInTheBucket(t *testing.T) {
	s, direct := newStage(t), metadata.TopicPartition{}
	producer := s.initialize(noID).value
	s.add(implied, producer, p0, p1, direct)
	commit := func() *coordinator.Reply[metadata.Producer] {
		reply := coordinator.NewReply[metadata.Producer]()
		s.send(finish{reply: reply, producer: producer, commit: true, renews: true, image: &metadata.Image{
			Topics: map[metadata.TopicID]*metadata.Topic{
				topic: {Configs: map[string]string{"varve.replication.path": "bucket"}}}}})
		return reply
	}

	first := commit()
	s.now = s.now.Add(markerPatience)
	s.send(tick{})
	want(t, "without markers", heard(first).err, kerr.ConcurrentTransactions)

	again, marker := commit(), s.delivered[0].Producer
	s.send(delivered{marker, []metadata.TopicPartition{p0}})
	want(t, "waits with one marker", heard(again).waits, true)
	s.send(delivered{marker, []metadata.TopicPartition{p1}})
	want(t, "with both", heard(again), outcome[metadata.Producer]{value: marker})
}
