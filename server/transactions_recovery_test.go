package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/coordinator"
	"varve/coordinator/txn"
	"varve/metadata"
)

func newProducer(t *testing.T, addr, id string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	producer, err := kgo.NewClient(append(options, kgo.SeedBrokers(addr), kgo.TransactionalID(id),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(producer.Close)
	return producer
}

// beginWriting returns a producer that has written a record to each partition, in a transaction
// that still runs.
func beginWriting(ctx context.Context, t *testing.T, addr, id string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	producer := newProducer(t, addr, id, options...)
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "wire", Partition: 0, Value: []byte("first")},
		&kgo.Record{Topic: "wire", Partition: 1, Value: []byte("first")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return producer
}

// beginUnrecorded is beginWriting with a coordinator that dies before it has recorded the start.
func beginUnrecorded(ctx context.Context, t *testing.T, s *Server, addr, id string) {
	t.Helper()
	beginWriting(ctx, t, addr, id, kgo.TransactionTimeout(10*time.Minute))

	store := s.cfg.Store.(txn.Store)
	shard := metadata.ShardTransactions{Shard: coordinator.ShardOf(id)}
	shard.Epoch = s.cfg.Image().GroupShards[shard.Shard].Epoch
	rows, err := store.LoadTransactions(ctx, shard.Shard, shard.Epoch)
	if err != nil {
		t.Fatal(err)
	}
	rows[0].Version++
	rows[0].StartedAt = time.Time{}
	shard.Writes = []metadata.TransactionWrite{{Transaction: rows[0]}}
	if _, err := store.SaveTransactions(ctx, []metadata.ShardTransactions{shard}); err != nil {
		t.Fatal(err)
	}
}

// TestToolsAtAnotherCoordinator: Postgres does not know that a transaction runs, and its
// coordinator changes. The next one tells tools of it all the same. Else they would advise to abort
// it in one partition, and its producer could commit it in the other.
func TestToolsAtAnotherCoordinator(t *testing.T) {
	t.Parallel()
	s, addr := transactionServerWith(t, func(*Config) {})
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	beginUnrecorded(ctx, t, s, addr, "running")
	if err := beginWriting(ctx, t, addr, "idle").EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}

	next := s.cfg
	coordinate(t, &next, txn.Config{Peers: &loopback{server: s}})
	described, refusals := next.Transactions.Describe(ctx, "running", "unknown", "idle")
	if d := described[0]; refusals[0] != nil || d.State != "Ongoing" || len(d.Partitions) != 2 || d.Began.IsZero() {
		t.Errorf("described as %+v, %v", d, refusals[0])
	}
	if refusals[1] != kerr.TransactionalIDNotFound || refusals[2] != nil || described[2].State == "Ongoing" {
		t.Errorf("the others are described as %+v, %v", described[1:], refusals[1:])
	}

	listed, refusal := next.Transactions.List(ctx, txn.Filter{States: map[string]bool{"Ongoing": true}, RunningFor: -1})
	if refusal != nil || len(listed) != 1 || listed[0].ID != "running" {
		t.Errorf("listed as running: %+v, %v", listed, refusal)
	}
}

// TestStartAtAnotherCoordinator: the next coordinator counts the time-out from the start of the
// transaction, by Postgres' clock. That clock is a day ahead of the brokers' clocks here.
func TestStartAtAnotherCoordinator(t *testing.T) {
	t.Parallel()
	takeOver := func(cfg *Config, leader *loopback, later time.Duration) {
		coordinate(t, cfg, txn.Config{Peers: leader,
			Now: func() (time.Time, bool) { return time.Now().Add(24*time.Hour + later), true }})
	}
	leader := &loopback{}
	s, addr := transactionServerWith(t, func(c *Config) { takeOver(c, leader, 0) })
	leader.server = s
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	beginWriting(ctx, t, addr, "long", kgo.TransactionTimeout(10*time.Minute))

	next := s.cfg
	takeOver(&next, leader, 5*time.Minute)
	described, _ := next.Transactions.Describe(ctx, "long")
	if d := described[0]; d.State != "Ongoing" || time.Since(d.Began).Truncate(5*time.Minute) != 5*time.Minute {
		t.Errorf("after half of its time: %+v", d)
	}

	takeOver(&next, leader, 10*time.Minute)
	eventually(t, "the time-out", func() bool {
		described, _ := next.Transactions.Describe(ctx, "long")
		return described[0].State == "CompleteAbort"
	})
}

// countingPeers counts the questions that a coordinator asks leaders.
type countingPeers struct {
	txn.Peers
	questions atomic.Int32
}

// Ask implements txn.Peers.
func (p *countingPeers) Ask(ctx context.Context, to metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	if _, isQuestion := req.(*kmsg.DescribeProducersRequest); isQuestion {
		p.questions.Add(1)
	}
	return p.Peers.Ask(ctx, to, req)
}

// TestHiddenTransactionsCostNoQuestions: a new coordinator asks leaders which transactions are
// open. It does not ask on behalf of a client that may not see them.
func TestHiddenTransactionsCostNoQuestions(t *testing.T) {
	s, addr := transactionServerWith(t, func(*Config) {})
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	beginUnrecorded(ctx, t, s, addr, "running")

	next := s.cfg
	peers := &countingPeers{Peers: &loopback{server: s}}
	coordinate(t, &next, txn.Config{Peers: peers})
	for _, maySee := range []bool{false, true} {
		peers.questions.Store(0)
		listed, refusal := next.Transactions.List(ctx, txn.Filter{RunningFor: -1,
			Wants: func(string) bool { return maySee }})
		asked := peers.questions.Load()
		if refusal != nil || (len(listed) > 0) != maySee || (asked > 0) != maySee {
			t.Errorf("the client may see it: %t; listed after %d questions: %+v, %v", maySee, asked, listed, refusal)
		}
	}
}

// renewEpoch sends InitProducerId with the epoch that a producer has had, which must bring a later one.
func renewEpoch(ctx context.Context, client *kgo.Client, id string, old metadata.Producer) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &id
	req.TransactionTimeoutMillis = 60_000
	req.ProducerID = old.ID
	req.ProducerEpoch = old.Epoch

	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 || resp.ProducerID != old.ID || resp.ProducerEpoch <= old.Epoch {
		return fmt.Errorf("after %+v: %+v", old, resp)
	}
	return nil
}

// TestProducerOutlastsItsTimeout: the coordinator aborts the transaction of a slow producer. The
// producer hears that with its next record, aborts, and goes on with the next transaction
// (KIP-588).
func TestProducerOutlastsItsTimeout(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{
		"an epoch for each transaction": kversion.Stable(),
		"the same epoch":                kversion.V3_6_0(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // it waits for the time-out most of the time
			s, addr := transactionServerWith(t, func(*Config) {})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			producer := beginWriting(ctx, t, addr, "slow", kgo.MaxVersions(versions),
				kgo.TransactionTimeout(4*time.Second))
			id, epoch, err := producer.ProducerID(ctx)
			if err != nil {
				t.Fatal(err)
			}
			eventually(t, "the time-out", func() bool {
				d, _ := s.cfg.Transactions.Describe(ctx, "slow")
				return d[0].State == "CompleteAbort"
			})

			late := producer.ProduceSync(ctx, &kgo.Record{Topic: "wire", Value: []byte("late")}).FirstErr()
			if !errors.Is(late, kerr.InvalidProducerEpoch) {
				t.Fatalf("a record after the time-out: %v", late)
			}
			err = producer.EndTransaction(ctx, kgo.TryAbort)
			if name == "the same epoch" {
				// As in Kafka, an EndTxn before version 5 is fenced. This client then gives up, so ask in its place.
				if !errors.Is(err, kerr.ProducerFenced) {
					t.Fatalf("the abort: %v", err)
				}
				err = renewEpoch(ctx, producer, "slow", metadata.Producer{ID: id, Epoch: epoch})
				producer = newProducer(t, addr, "slow", kgo.MaxVersions(versions))
			}
			if err != nil {
				t.Fatalf("going on: %v", err)
			}

			write(ctx, t, producer, "next", true)
			if got := copyNext(ctx, t, []kgo.Opt{kgo.SeedBrokers(addr)}, 2); got[0] != "next" || got[1] != "next" {
				t.Errorf("readers of committed records see %q", got)
			}
		})
	}
}
