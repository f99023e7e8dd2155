//go:build e2e

package transactions

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
)

// TestCopyExactlyOnce: copiers of one group read a topic, write each record to another topic, and
// commit their offsets in the same transactions. Meanwhile copiers are stopped and started again,
// and brokers are killed. In the end, the copy has every record exactly once.
func TestCopyExactlyOnce(t *testing.T) {
	const partitions = 4
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	makeTopic(t, cluster, "from", partitions)
	makeTopic(t, cluster, "to", partitions)
	fill(t, cluster, partitions, *records)

	began := time.Now()
	history := historycheck.New()
	copiers := historycheck.StartCopiers(history, historycheck.CopiersConfig{Addr: cluster.Bootstrap(), From: "from",
		To: "to", Group: "copiers", Copiers: 3, Batch: maxPollRecords, Life: 5 * time.Second, Logf: t.Logf})
	t.Cleanup(copiers.Stop)

	// One broker after the other dies in the middle of transactions, and comes back.
	for killed := range 3 {
		enough := int64((killed + 1) * *records / 4)
		testcluster.Eventually(t, 20*time.Minute, func() error { return copiers.Copied(enough) })
		victim := cluster.Broker(1 + killed)
		victim.Kill(t)
		victim.Start(t)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	if err := copiers.Finish(ctx); err != nil {
		t.Fatal(err)
	}

	took := time.Since(began)
	t.Logf("%d records copied in %v (%.0f a second), in %d transactions", *records, took.Round(time.Second/10),
		float64(*records)/took.Seconds(), copiers.Commits())

	// Check compares the copy with its source, and notes a violation if records are lost or
	// repeated. The call of judge below fails the test for each violation.
	if err := copiers.Check(ctx); err != nil {
		t.Error(err)
	}
	judge(t, history)
}

// maxPollRecords is how many records Java's consumer returns at once by default (max.poll.records).
const maxPollRecords = 500

// fill writes n records to the partitions in turn.
func fill(t *testing.T, c *testcluster.Cluster, partitions int32, n int) {
	t.Helper()
	producer := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("from"))
	random := rand.New(rand.NewPCG(1, 2))
	for i := range n {
		producer.Produce(t.Context(), &kgo.Record{Partition: int32(i) % partitions,
			Value: historycheck.Encode("source", int64(i), 100, random)},
			func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("record %d: %v", i, err)
				}
			})
	}
	if err := producer.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}
