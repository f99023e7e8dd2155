package txn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// TestBegunWhileLeadersAreAsked: a transaction begins while a new coordinator asks the leaders
// whether one runs. Their answer, that nothing is open, is out of date: the producer may commit,
// and if it dies its transaction is aborted.
func TestBegunWhileLeadersAreAsked(t *testing.T) {
	for name, begin := range map[string]func(s *stage, p metadata.Producer){
		"with records": func(s *stage, p metadata.Producer) { s.add(implied, p, p0) },
		"with offsets": func(s *stage, p metadata.Producer) { s.addOffsets(implied, p, "readers") },
	} {
		asked := func(t *testing.T) (*stage, metadata.Producer) {
			s := newStage(t)
			producer := s.initialize(noID).value
			s.add(implied, producer, p0)
			producer = s.finish(producer, true, true).value
			s.takeMarkers()

			s.machine = restore(s.postgres, s.now, expiry, s.moment())
			s.send(tick{})
			s.now = s.now.Add(time.Minute)
			s.send(tick{})
			want(t, "questions", s.probes, 1)
			begin(s, producer)
			s.send(probed{known: true})
			want(t, "time-out", s.machine.timeoutDue(), s.now.Add(time.Minute))
			return s, producer
		}

		t.Run(name+", the producer commits", func(t *testing.T) {
			s, producer := asked(t)
			want(t, "commit", s.finish(producer, true, true).err, nil)
		})
		t.Run(name+", the producer dies", func(t *testing.T) {
			s, _ := asked(t)
			s.takeMarkers()
			s.delivered = nil
			s.now = s.now.Add(time.Minute)
			s.send(tick{})
			want(t, "aborted", len(s.delivered) == 1 && !s.delivered[0].Commit, true)
		})
	}
}

// TestManyOffsetsAtAnotherCoordinator: the coordinator changes in a transaction, which then has
// offsets of one group after the other. They all belong to this transaction: the partition in which
// it has begun must not be forgotten.
func TestManyOffsetsAtAnotherCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p0)
	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	for range keptTransactions + 2 {
		s.addOffsets(implied, producer, "readers")
	}
	s.add(implied, producer, p1)
	s.finish(producer, true, true)
	want(t, "partitions that get the marker", s.delivered[0].Left, []metadata.TopicPartition{p0, p1})
}

// TestLateBatchAtAnotherCoordinator: a client that names its partitions has aborted, and a batch of
// that transaction comes only now. The next coordinator must not take it for a part of one that
// runs: it would be committed with the client's next transaction.
func TestLateBatchAtAnotherCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(declared, producer, p0)
	s.finish(producer, false, false)
	s.takeMarkers()
	want(t, "before", s.add(verified, producer, p0).err, kerr.TransactionAbortable)
	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.send(tick{})
	want(t, "after", s.add(verified, producer, p0).err, kerr.TransactionAbortable)
}

// TestMarkersGoOnceFromAnotherCoordinator: a transaction ends before a new coordinator has sent the
// markers that its predecessor left. A marker that came twice could end the next transaction of a
// client with one epoch for all.
func TestMarkersGoOnceFromAnotherCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(declared, producer, p0)
	s.finish(producer, true, false)
	s.add(declared, producer, p1)

	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.delivered = nil
	s.finish(producer, true, false)
	s.send(tick{})
	orders := map[metadata.TopicPartition]int{}
	for _, d := range s.delivered {
		for _, p := range d.Left {
			orders[p]++
		}
	}
	want(t, "markers on their way", orders, map[metadata.TopicPartition]int{p0: 1, p1: 1})
}

// TestMissingMarkerIsNoTransaction: a partition cannot take the marker of a producer's last
// transaction, and the coordinator changes. That the log has this one open does not mean that the
// producer has begun another one: it is idle, and must not be fenced.
func TestMissingMarkerIsNoTransaction(t *testing.T) {
	t.Run("one epoch for all", func(t *testing.T) {
		s := newStage(t)
		producer := s.initialize(noID).value
		s.add(declared, producer, p0)
		s.finish(producer, true, false)
		s.machine = restore(s.postgres, s.now, expiry, s.moment())
		s.now = s.now.Add(2 * time.Minute)
		s.send(tick{})
		want(t, "questions", s.probes, 0)
		s.send(tick{})
		want(t, "producer", s.postgres.Producer, producer)
	})

	t.Run("an epoch for each", func(t *testing.T) {
		partition := &metadata.Partition{TopicPartition: p0, Leader: 2}
		image := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{
			topic: {ID: topic, Name: "wire", Partitions: []*metadata.Partition{partition}}}}
		c := &Coordinator{cfg: Config{Image: func() *metadata.Image { return image }, SlowPeers: openSince(3)}}
		for epoch, want := range map[int16]bool{3: true, 4: false} {
			open, known := c.askLeader(t.Context(), metadata.Producer{ID: 7, Epoch: epoch}, p0)
			if open != want || !known {
				t.Errorf("epoch %d: open %v, known %v", epoch, open, known)
			}
		}
	})
}

// openSince is a leader with a transaction of producer 7 in this epoch.
type openSince int32

// Ask implements Peers.
func (o openSince) Ask(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error) {
	resp := kmsg.NewPtrDescribeProducersResponse()
	resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "wire",
		Partitions: []kmsg.DescribeProducersResponseTopicPartition{{
			ActiveProducers: []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
				{ProducerID: 7, ProducerEpoch: int32(o), CurrentTxnStartOffset: 5}}}}}}
	return resp, nil
}

// TestListedAtAnotherCoordinator: tools hear of a transaction from the moment on at which its
// coordinator does, and not of one that a new coordinator only has to assume.
func TestListedAtAnotherCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p0)
	producer = s.finish(producer, true, true).value
	s.takeMarkers()

	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.send(tick{})
	s.takeMarkers()
	want(t, "state before the producer is heard of", s.machine.State(), "CompleteCommit")

	s.now = s.now.Add(time.Second)
	s.add(implied, producer, p0)
	want(t, "state while it writes", s.machine.State(), "Ongoing")
	want(t, "begun", (&Coordinator{}).describe(s.machine).Began, s.now)

	s.finish(producer, true, true)
	s.takeMarkers()
	want(t, "state after it", s.machine.State(), "CompleteCommit")
}

// TestPartitionsOfAFormerCoordinator: a transaction goes on at another coordinator, which has heard
// of only one of its partitions. Tools must not take it for one that hangs in the other.
func TestPartitionsOfAFormerCoordinator(t *testing.T) {
	s := newStage(t)
	producer := s.initialize(noID).value
	s.add(implied, producer, p0)
	s.machine = restore(s.postgres, s.now, expiry, s.moment())
	s.add(implied, producer, p1)
	want(t, "partitions", (&Coordinator{}).describe(s.machine).Partitions, []metadata.TopicPartition{p0, p1})
}

// TestDescribedWithoutALeader: a new coordinator cannot ask the leader of a participant. A
// transaction may be open there, so tools hear that one runs.
func TestDescribedWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.add(implied, s.initialize(noID).value, p0)
		s.machine = restore(s.postgres, s.now, expiry, s.moment())

		image := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{
			topic: {ID: topic, Name: "t", Partitions: []*metadata.Partition{{TopicPartition: p0, Leader: 1}}},
		}}
		c := &Coordinator{cfg: Config{SlowPeers: silence{}, Image: func() *metadata.Image { return image }}}
		want(t, "state", c.clearDoubts(t.Context(), []Description{c.describe(s.machine)})[0].State, "Ongoing")
	})
}
