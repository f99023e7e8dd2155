//go:build e2e

package transactions

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

var (
	rounds  = flag.Int("rounds", 3, "how many brokers are killed")
	records = flag.Int("records", 20_000, "how many records are copied")
)

func TestMain(m *testing.M) {
	if os.Getenv(puppetAddresses) != "" {
		playPuppet()
		return
	}
	testcluster.Main(testpg.Main(m))
}

// newClient returns a client of the cluster that ends with the test.
func newClient(t *testing.T, c *testcluster.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Address(1), c.Address(2), c.Address(3))},
		options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func makeTopic(t *testing.T, c *testcluster.Cluster, name string, partitions int32) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	admin := kadm.NewClient(newClient(t, c))
	if _, err := admin.CreateTopic(ctx, partitions, 3, map[string]*string{"min.insync.replicas": new("2")},
		name); err != nil {
		t.Fatal(err)
	}
}

// judge fails the test for each rule that was broken.
func judge(t *testing.T, h *historycheck.History) {
	t.Helper()
	for _, v := range h.Violations() {
		t.Error(v)
	}
}

// TestKilledBrokers: brokers die, one after the other and all at once, among them leaders and the
// coordinators of running transactions. Readers that ask for committed records see each committed
// transaction whole, and nothing of an aborted one.
func TestKilledBrokers(t *testing.T) {
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	makeTopic(t, cluster, "t", 4)
	history := historycheck.New()
	writers := historycheck.StartWriters(history, historycheck.WritersConfig{Addr: cluster.Bootstrap(), Topic: "t",
		Partitions: 4, Writers: 6, PerSecond: 300, Seed: 1, Logf: t.Logf})
	t.Cleanup(writers.Stop)

	awaitCommits(t, writers)
	for round := range *rounds {
		victim := cluster.Broker(1 + round%3)
		victim.Kill(t)
		awaitCommits(t, writers)
		victim.Start(t)
	}
	awaitCommits(t, writers)
	cluster.KillAll(t)
	cluster.StartAll(t)
	awaitCommits(t, writers)
	writers.Stop()

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := historycheck.AwaitStable(ctx, cluster.Bootstrap(), "t"); err != nil {
		t.Fatal(err)
	}
	if err := writers.Check(ctx); err != nil {
		t.Error(err)
	}
	judge(t, history)
	t.Log(writers)
}

// awaitCommits returns when each producer has committed some more transactions.
func awaitCommits(t *testing.T, writers *historycheck.Writers) {
	t.Helper()
	before := writers.Committed()
	testcluster.Eventually(t, time.Minute, func() error { return writers.Since(before, 5) })
}
