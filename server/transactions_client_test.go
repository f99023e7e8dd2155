package server

import (
	"context"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/fetch"
	"varve/ingest"
	"varve/metadata"
)

// TestTransactionsOfBothProtocols: a client with an epoch for each transaction, as Java's newest,
// one with the same epoch for all, as librdkafka, and one that does not say which member of its
// group sends offsets, as those from before KIP-447. Of three transactions the second one is
// aborted. A group copies what it can read, and then goes on where its transactions have left its
// offsets.
func TestTransactionsOfBothProtocols(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		versions *kversion.Versions
		epoch    int16 // after six transactions
	}{
		{"an epoch for each transaction", kversion.Stable(), 6},
		{"the same epoch", kversion.V3_6_0(), 0},
		{"offsets without a member", kversion.V1_0_0(), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			addr := transactionServer(t)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			options := []kgo.Opt{kgo.SeedBrokers(addr), kgo.MaxVersions(c.versions),
				kgo.RecordPartitioner(kgo.ManualPartitioner())}
			producer, err := kgo.NewClient(append(options, kgo.TransactionalID("writer"))...)
			if err != nil {
				t.Fatal(err)
			}
			defer producer.Close()

			for _, round := range []string{"first", "second"} {
				write(ctx, t, producer, round+" a", true)
				write(ctx, t, producer, round+" b", false)
				write(ctx, t, producer, round+" c", true)
				want := []string{round + " a", round + " a", round + " c", round + " c"}
				if got := copyNext(ctx, t, options, len(want)); !slices.Equal(got, want) {
					t.Errorf("the group got %q, want %q", got, want)
				}
			}
			if _, epoch, err := producer.ProducerID(ctx); err != nil || epoch != c.epoch {
				t.Errorf("the producer has epoch %d, want %d (%v)", epoch, c.epoch, err)
			}
		})
	}
}

// transactionServer listens, and has coordinators and the two partitions of the topic "wire".
func transactionServer(t *testing.T) (addr string) {
	t.Helper()
	_, addr = transactionServerWith(t, func(*Config) {})
	return addr
}

// transactionServerWith is transactionServer with another configuration.
func transactionServerWith(t *testing.T, change func(*Config)) (s *Server, addr string) {
	t.Helper()
	node := newMiniature(t, 1, nil).nodes[1]
	s, topic := groupServer(t, func(c *Config) {
		change(c)
		c.Self = node.id
		c.Partitions = node.parts
		c.Producer = ingest.New(node.parts, c.Transactions, nil)
		c.Fetcher = fetch.New(node.parts, nil)
	})
	addr = serve(t, s)

	// Clients go where the metadata says.
	host, port, _ := net.SplitHostPort(addr)
	number, _ := strconv.Atoi(port)
	im := s.cfg.Image()
	im.Brokers[1].Endpoints = endpointsAt(host, int32(number))
	for _, p := range im.Topics[topic].Partitions {
		p.Dirs = make([]metadata.DirID, 1)
	}
	node.parts.Apply(im)
	eventually(t, "the partitions to be led", func() bool {
		return !slices.ContainsFunc(im.Topics[topic].Partitions, func(p *metadata.Partition) bool {
			led, err := node.parts.Partition(p.TopicPartition)
			return err != nil || !led.Leading()
		})
	})
	return s, addr
}

// write makes one transaction, with a record in each partition.
func write(ctx context.Context, t *testing.T, producer *kgo.Client, text string, commit bool) {
	t.Helper()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	err := producer.ProduceSync(ctx, &kgo.Record{Topic: "wire", Partition: 0, Value: []byte(text)},
		&kgo.Record{Topic: "wire", Partition: 1, Value: []byte(text)}).FirstErr()
	if err != nil {
		t.Fatalf("writing %s: %v", text, err)
	}
	if err := producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		t.Fatalf("ending %s: %v", text, err)
	}
}

// copyNext has a new member of a group read n committed records, and commit their offsets in
// transactions. It returns the values, sorted.
func copyNext(ctx context.Context, t *testing.T, options []kgo.Opt, n int) []string {
	t.Helper()
	session, err := kgo.NewGroupTransactSession(append(options, kgo.TransactionalID("copier"),
		kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("wire"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()

	var values []string
	for len(values) < n {
		fetches := session.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %q: %v", values, err)
		}
		if err := session.Begin(); err != nil {
			t.Fatal(err)
		}
		if _, err := session.End(ctx, kgo.TryCommit); err != nil {
			t.Fatalf("committing offsets: %v", err)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	slices.Sort(values)
	return values
}
