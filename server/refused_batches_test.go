package server

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/coordinator/txn"
	"varve/ingest"
	"varve/metadata"
	"varve/replica"
)

// TestRefusedTransactionalBatches: a producer whose batch no transaction takes reads why. One
// that had waited for a marker that never comes would be told to try again.
func TestRefusedTransactionalBatches(t *testing.T) {
	p := dial(t, transactionServer(t))
	const id = "writer"
	own := takeID(p, id)
	next := metadata.Producer{ID: own.ID, Epoch: own.Epoch + 1}
	stranger := metadata.Producer{ID: own.ID + 1}

	for _, c := range []struct {
		name    string
		id      *string
		as      metadata.Producer
		first   int32 // sequence
		version int16
		want    error
	}{
		{"not added, an old client", new(id), own, 0, 10, kerr.InvalidTxnState},
		{"not added", new(id), own, 0, 11, kerr.TransactionAbortable},
		{"another producer's id", new(id), stranger, 0, 12, kerr.InvalidProducerIDMapping},
		{"no transactional id", nil, own, 0, 12, kerr.TransactionalIDAuthorizationFailed},
		{"the second of a transaction, whose first is missing", new(id), own, 1, 12, kerr.OutOfOrderSequenceNumber},
		{"the first of a transaction", new(id), own, 0, 12, nil},
		{"an epoch that nobody was given", new(id), next, 0, 12, kerr.InvalidProducerEpoch},
	} {
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID = c.id
		req.Acks = -1
		req.TimeoutMillis = 5000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: "wire",
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: transactionalBatch(c.as, c.first)}}}}
		got := ask[*kmsg.ProduceResponse](p, req, c.version).Topics[0].Partitions[0]
		checkCode(t, c.name, got.ErrorCode, c.want, got.ErrorMessage)
		if c.want != nil && got.ErrorMessage == nil {
			t.Errorf("%s: nobody is told why", c.name)
		}
	}
}

// TestRefusedBatchIsNotOvertaken: a client that names its partitions has sent two batches when the
// first one is refused. The second one must wait until the first one is sent again.
func TestRefusedBatchIsNotOvertaken(t *testing.T) {
	p := dial(t, transactionServer(t))
	const id = "writer"
	own := takeID(p, id)
	check := func(what string, sequence int32, want error) {
		t.Helper()
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID = new(id)
		req.Acks = -1
		req.TimeoutMillis = 5000
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: "wire",
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: transactionalBatch(own, sequence)}}}}
		got := ask[*kmsg.ProduceResponse](p, req, 11).Topics[0].Partitions[0]
		checkCode(t, what, got.ErrorCode, want, got.ErrorMessage)
	}

	check("the first batch, before its partition is added", 4, kerr.TransactionAbortable)
	addPartition(t, p, id, own)
	check("the second batch", 5, kerr.OutOfOrderSequenceNumber)
	check("the first batch again", 4, nil)
	check("the second batch again", 5, nil)
}

// scriptedJoin is a coordinator that does what the test wants when partitions are to join a
// transaction.
type scriptedJoin struct{ join func() error }

// Join implements ingest.Coordinators.
func (s *scriptedJoin) Join(context.Context, string, metadata.Producer, []metadata.TopicPartition, bool) error {
	return s.join()
}

// TestLateBatchBeginsNothing: a request goes on with a transaction in one partition, and begins it
// in another one, for which the coordinator has to be asked. Meanwhile the producer, which has one
// epoch for all transactions, gives up and aborts. The late batch must not count as the first one
// of its next transaction, with which it would be committed.
func TestLateBatchBeginsNothing(t *testing.T) {
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 2, nil, 1)
	parts := m.nodes[1].parts
	own := metadata.Producer{ID: 1}
	coordinator := &scriptedJoin{join: func() error { return nil }}
	producer := ingest.New(parts, coordinator, nil)
	write := func(sequence int32, partitions ...int32) []ingest.PartitionResult {
		var requests []ingest.PartitionRequest
		for _, p := range partitions {
			requests = append(requests, ingest.PartitionRequest{
				TopicPartition: metadata.TopicPartition{TopicID: topic, Partition: p},
				Records:        transactionalBatch(own, sequence)})
		}
		return producer.Append(t.Context(), -1, 10, ingest.Transaction{ID: "writer"}, requests, time.Now()).
			Wait(t.Context(), testTimeout)
	}

	if err := write(0, 0)[0].Err; err != nil {
		t.Fatalf("the first batch: %v", err)
	}
	coordinator.join = func() error {
		abort := ingest.Marker{TopicPartition: metadata.TopicPartition{TopicID: topic}, Producer: own}
		if err := producer.WriteMarkers(t.Context(), []ingest.Marker{abort}, testTimeout, time.Now())[0]; err != nil {
			t.Errorf("the marker: %v", err)
		}
		return nil
	}
	if err := write(1, 0, 1)[0].Err; !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("the late batch: %v, want an error with which the coordinator is asked when it comes again", err)
	}
	if _, open := m.leader(topic, 0).Log().FirstUnstable(); open {
		t.Error("the late batch has begun a transaction that nobody ends")
	}
}

// TestAMarkerOvertakesAFirstBatch: the coordinator has allowed the first batch of a transaction, and
// the transaction is aborted before the batch is appended. No marker would come for that batch.
func TestAMarkerOvertakesAFirstBatch(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 1, nil, 1)
	leader := m.leader(topic, 0)
	own := metadata.Producer{ID: 1}
	_, pass := leader.Log().Gate(own.ID, own.Epoch)

	abort := []ingest.Marker{{TopicPartition: leader.Key(), Producer: own}}
	markers := ingest.New(m.nodes[1].parts, nil, nil)
	if err := markers.WriteMarkers(t.Context(), abort, testTimeout, time.Now())[0]; err != nil {
		t.Fatal(err)
	}

	if _, err := leader.AppendFirst(transactionalBatch(own, 0), 1, pass, time.Now()); !errors.Is(err, replica.ErrPass) {
		t.Errorf("the late batch: %v, want that the coordinator is asked again", err)
	}
}

// TestLeaderSinceTheQuestion: a request writes to two partitions. While the coordinator is asked
// about the first one, this broker becomes the leader of the second one, about which it has not
// asked. If it took the batch there, no marker would come for it.
func TestLeaderSinceTheQuestion(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	led := m.create("led", 1, nil, 1)
	moving := m.create("moving", 1, nil, 2, 1)
	m.leader(moving, 0)
	own := metadata.Producer{ID: 1}
	asked := 0
	coordinator := &scriptedJoin{join: func() error {
		if asked++; asked == 1 {
			m.change("moving", func(p *metadata.Partition) {
				p.Leader = 1
				p.LeaderEpoch++
			})
			m.leader(moving, 0)
		}
		return nil
	}}
	write := func() []ingest.PartitionResult {
		var requests []ingest.PartitionRequest
		for _, topic := range []metadata.TopicID{led, moving} {
			requests = append(requests, ingest.PartitionRequest{
				TopicPartition: metadata.TopicPartition{TopicID: topic}, Records: transactionalBatch(own, 0)})
		}
		return ingest.New(m.nodes[1].parts, coordinator, nil).
			Append(t.Context(), -1, 12, ingest.Transaction{ID: "writer", Implied: true}, requests, time.Now()).
			Wait(t.Context(), testTimeout)
	}

	first := write()
	if first[0].Err != nil || !errors.Is(first[1].Err, kerr.NotEnoughReplicas) {
		t.Errorf("errors %v and %v, want none, and one with which the batch comes again", first[0].Err, first[1].Err)
	}
	if _, open := m.leader(moving, 0).Log().FirstUnstable(); open {
		t.Error("the batch has begun a transaction of which the coordinator does not know")
	}

	if again := write(); again[1].Err != nil || asked != 2 {
		t.Errorf("the batch again: %v, after %d questions, want 2", again[1].Err, asked)
	}
}

// TestNewLeaderKeepsTheOrder: an older client has sent two batches when the leader of their
// partition changes. The next leader refuses the first one, as it does not lead yet. It must not
// take the second one then, or the client could never send the first one again.
func TestNewLeaderKeepsTheOrder(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	topic := m.create("wire", 1, nil, 2, 1)
	m.partition(1, topic, 0) // it has to know which batch it refuses
	producer := ingest.New(m.nodes[1].parts, &scriptedJoin{join: func() error { return nil }}, nil)
	check := func(what string, sequence int32, want error) {
		t.Helper()
		request := ingest.PartitionRequest{TopicPartition: metadata.TopicPartition{TopicID: topic},
			Records: transactionalBatch(metadata.Producer{ID: 1}, sequence)}
		got := producer.Append(t.Context(), -1, 11, ingest.Transaction{ID: "writer"},
			[]ingest.PartitionRequest{request}, time.Now()).Wait(t.Context(), testTimeout)
		if !errors.Is(got[0].Err, want) {
			t.Errorf("%s: %v, want %v", what, got[0].Err, want)
		}
	}

	check("the first batch, before the change", 0, kerr.NotLeaderForPartition)
	m.change("wire", func(p *metadata.Partition) {
		p.Leader = 1
		p.LeaderEpoch++
	})
	m.leader(topic, 0)
	check("the second batch", 1, kerr.OutOfOrderSequenceNumber)
	check("the first batch again", 0, nil)
	check("the second batch again", 1, nil)
}

// TestCoordinatorBehindTheLeader: a producer writes to a new topic, of which the coordinator of its
// transactional id has yet to hear. If that said yes, it would send the topic no marker, and nobody
// could read what was committed there.
func TestCoordinatorBehindTheLeader(t *testing.T) {
	t.Parallel()
	p := dial(t, transactionServer(t))
	own := takeID(p, "writer")
	join := kmsg.NewPtrAddPartitionsToTxnRequest()
	join.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: "writer",
		ProducerID: own.ID, ProducerEpoch: own.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "wire", Partitions: []int32{0}},
			{Topic: "new", Partitions: []int32{0}}}}}
	for _, topic := range ask[*kmsg.AddPartitionsToTxnResponse](p, join, 5).Transactions[0].Topics {
		checkCode(t, topic.Topic, topic.Partitions[0].ErrorCode, kerr.UnknownTopicOrPartition, nil)
	}

	// The producer may know the topic for long, and sends its batch again.
	m := newMiniature(t, 1, nil)
	topic := m.create("new", 1, nil, 1)
	behind := &scriptedJoin{join: func() error { return kerr.UnknownTopicOrPartition }}
	got := ingest.New(m.nodes[1].parts, behind, nil).Append(t.Context(), -1, produceImpliesVersion,
		ingest.Transaction{ID: "writer", Implied: true}, []ingest.PartitionRequest{{
			TopicPartition: metadata.TopicPartition{TopicID: topic}, Records: transactionalBatch(own, 0)}}, time.Now()).
		Wait(t.Context(), testTimeout)[0]
	if !errors.Is(got.Err, kerr.NotEnoughReplicas) {
		t.Errorf("the producer hears %v", got.Err)
	}
}

// lateCoordinator comes to the questions of leaders when they have given up.
type lateCoordinator struct{ asked chan string }

// Join implements ingest.Coordinators.
func (c *lateCoordinator) Join(_ context.Context, id string, _ metadata.Producer, _ []metadata.TopicPartition,
	_ bool) error {
	c.asked <- id
	return kerr.CoordinatorNotAvailable
}

// TestALateCoordinatorReadsTheRightID: and not that of a producer whose request came meanwhile.
func TestALateCoordinatorReadsTheRightID(t *testing.T) {
	m := newMiniature(t, 1, nil)
	m.create("wire", 1, nil, 1)
	const producers = 100
	late := &lateCoordinator{make(chan string, producers)}
	m.nodes[1].server.cfg.Producer = ingest.New(m.nodes[1].parts, late, nil)
	p := dial(t, m.addr(1))
	name := func(i int) string { return fmt.Sprintf("writer-%03d", i) }
	for i := range producers {
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID = new(name(i))
		req.Acks = -1
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: "wire", Partitions: []kmsg.ProduceRequestTopicPartition{
			{Records: transactionalBatch(metadata.Producer{ID: int64(i)}, 0)}}}}
		got := ask[*kmsg.ProduceResponse](p, req, produceImpliesVersion).Topics[0].Partitions[0]
		checkCode(t, "a batch", got.ErrorCode, kerr.NotEnoughReplicas, got.ErrorMessage)
	}
	for i := range producers {
		if id := <-late.asked; id != name(i) {
			t.Fatalf("the question about %s is about %s by now", name(i), id)
		}
	}
}

// TestOneProducerInARequest: the coordinator is asked about one producer. A batch in the name of
// another one must not pass with it: nobody would end the transaction that it begins.
func TestOneProducerInARequest(t *testing.T) {
	t.Parallel()
	p := dial(t, transactionServer(t))
	own := takeID(p, "writer")
	other := takeID(p, "other")
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = new("writer")
	req.Acks = -1
	req.TimeoutMillis = 5000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "wire", Partitions: []kmsg.ProduceRequestTopicPartition{
		{Partition: 0, Records: transactionalBatch(other, 0)}, {Partition: 1, Records: transactionalBatch(own, 0)}}}}
	for _, got := range ask[*kmsg.ProduceResponse](p, req, produceImpliesVersion).Topics[0].Partitions {
		checkCode(t, "a batch", got.ErrorCode, kerr.InvalidProducerIDMapping, got.ErrorMessage)
	}
}

func transactionalBatch(as metadata.Producer, sequence int32) []byte {
	b := record.NewBuilder()
	b.Transactional = true
	b.ProducerID = as.ID
	b.ProducerEpoch = as.Epoch
	b.BaseSequence = sequence
	return b.Add(time.Now().UnixMilli(), nil, []byte("v")).Build()
}

// TestRefusedOffsets: offsets of a group that the client has not added to its transaction do not
// become a part of it.
func TestRefusedOffsets(t *testing.T) {
	t.Parallel()
	p := dial(t, transactionServer(t))
	own := takeID(p, "writer")
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID = "writer"
	commit.Group = "readers"
	commit.ProducerID = own.ID
	commit.ProducerEpoch = own.Epoch
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "wire",
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}}}
	check := func(what string, version int16, want error) {
		t.Helper()
		got := ask[*kmsg.TxnOffsetCommitResponse](p, commit, version).Topics[0].Partitions[0]
		checkCode(t, what, got.ErrorCode, want, nil)
	}
	addPartition(t, p, "writer", own)
	check("not added, a client that does not know TRANSACTION_ABORTABLE", 3, kerr.InvalidTxnState)
	check("not added", 4, kerr.TransactionAbortable)

	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID = "writer"
	add.Group = "readers"
	add.ProducerID = own.ID
	add.ProducerEpoch = own.Epoch
	checkCode(t, "the group", ask[*kmsg.AddOffsetsToTxnResponse](p, add, 3).ErrorCode, nil, nil)
	check("added", 4, nil)

	// The coordinator of the group may be another broker, which asks.
	for group, want := range map[string]error{"readers": nil, "others": kerr.TransactionAbortable} {
		join := kmsg.NewPtrAddPartitionsToTxnRequest()
		join.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: "writer",
			ProducerID: own.ID, ProducerEpoch: own.Epoch, VerifyOnly: true,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "__consumer_offsets",
				Partitions: txn.OffsetsOf(group).Offsets}}}}
		answer := ask[*kmsg.AddPartitionsToTxnResponse](p, join, 5).Transactions[0].Topics[0].Partitions[0]
		checkCode(t, "another broker about "+group, answer.ErrorCode, want, nil)
	}
}

// takeID makes the connection's client the producer with a transactional id.
func takeID(p *peer, id string) metadata.Producer {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = new(id)
	req.TransactionTimeoutMillis = 60_000
	granted := ask[*kmsg.InitProducerIDResponse](p, req, 5)
	return metadata.Producer{ID: granted.ProducerID, Epoch: granted.ProducerEpoch}
}

// addPartition makes the first partition a part of the producer's transaction.
func addPartition(t *testing.T, p *peer, id string, as metadata.Producer) {
	t.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID = id
	req.ProducerID = as.ID
	req.ProducerEpoch = as.Epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "wire", Partitions: []int32{0}}}
	added := ask[*kmsg.AddPartitionsToTxnResponse](p, req, 3).Topics[0].Partitions[0]
	checkCode(t, "the partition", added.ErrorCode, nil, nil)
}
