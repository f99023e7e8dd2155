//go:build e2e

package cluster

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestForgottenEpoch has Postgres forget a producer's epoch while no broker runs that could remember it. If the next
// producer got that epoch again, its first batch would have the sequence of one that is in the log.
func TestForgottenEpoch(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, transaction := range []string{"committed", "open"} {
		t.Run(transaction, func(t *testing.T) {
			t.Parallel()
			c := testcluster.StartCluster(t, t.TempDir(), 1)
			admin := kadm.NewClient(connect(t, c.Bootstrap()))
			if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
				t.Fatal(err)
			}

			commitAsNewProducer(t, c, "one")
			want := []string{"one"}
			c.Postgres.Save()
			if transaction == "open" {
				beginAsNewProducer(t, c, "two")
			} else {
				commitAsNewProducer(t, c, "two")
				want = append(want, "two")
				readCommittedUntil(t, c.Bootstrap(), "two") // its marker is written
			}

			c.StopAll(t)
			c.Postgres.FailOver()
			c.StartAll(t)

			commitAsNewProducer(t, c, "three")
			commitAsNewProducer(t, c, "four")
			want = append(want, "three", "four")
			if got := readCommittedUntil(t, c.Bootstrap(), "four"); !slices.Equal(got, want) {
				t.Errorf("read %q, but %q were committed", got, want)
			}
		})
	}
}

// TestProducerIDChangesOnce: a broker that runs through a failover still has producer ids from before it.
func TestProducerIDChangesOnce(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testcluster.StartCluster(t, t.TempDir(), 1)
	takeOver := func() int64 {
		id, _, err := connect(t, c.Bootstrap(), kgo.TransactionalID("writer")).ProducerID(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return id
	}

	before := takeOver()
	c.Postgres.Save()
	c.Postgres.FailOver()
	first := takeOver()
	if second := takeOver(); first == before || second != first {
		t.Errorf("the producer id was %d before the failover, and %d and %d after it", before, first, second)
	}
}

// beginAsNewProducer leaves a transaction with one record open. A client of Kafka 3.7 keeps its epoch at a commit, as
// librdkafka does.
func beginAsNewProducer(t *testing.T, c *testcluster.Cluster, value string) *kgo.Client {
	t.Helper()
	producer := connect(t, c.Bootstrap(), kgo.TransactionalID("writer"), kgo.MaxVersions(kversion.V3_7_0()))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	record := &kgo.Record{Topic: topic, Value: []byte(value)}
	if err := producer.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return producer
}

func commitAsNewProducer(t *testing.T, c *testcluster.Cluster, value string) {
	t.Helper()
	if err := beginAsNewProducer(t, c, value).EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// readCommittedUntil returns the topic's committed values, once last is among them.
func readCommittedUntil(t *testing.T, bootstrap, last string) (values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()

	consumer := connect(t, bootstrap, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	for !slices.Contains(values, last) {
		if ctx.Err() != nil {
			t.Fatalf("read %q, without %q", values, last)
		}
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}
