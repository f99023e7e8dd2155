//go:build e2e

package transactions

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// TestZombie: a producer stands still in the middle of a transaction, another one with its id takes
// over and commits, and then the first one goes on. What it writes is refused, and so are its
// offsets and its commit; nobody ever sees any of it.
func TestZombie(t *testing.T) {
	cluster := testcluster.StartCluster(t, t.TempDir(), 3, testcluster.Proxies())
	for _, client := range []string{"new", "old"} {
		t.Run("stopped-"+client, func(t *testing.T) {
			zombie := startPuppet(t, cluster, "stopped-"+client, client == "old")
			haunt(t, cluster, zombie, func() (wake func()) {
				testcluster.Freeze(t, zombie.process.Process.Pid)
				return func() {
					if err := zombie.process.Process.Signal(syscall.SIGCONT); err != nil {
						t.Fatal(err)
					}
				}
			})
		})

		// What it has sent is on its way, and arrives when the other one has committed.
		t.Run("held-up-"+client, func(t *testing.T) {
			zombie := startPuppet(t, cluster, "held-up-"+client, client == "old")
			haunt(t, cluster, zombie, func() (wake func()) {
				for id := range cluster.Brokers() {
					cluster.Listener(id+1).Cut(testcluster.Silent, zombie.process.Process.Pid)
				}
				return func() {
					for id := range cluster.Brokers() {
						cluster.Listener(id + 1).Heal()
					}
				}
			})
		})
	}
}

// haunt tells the story. halt keeps the first producer from doing anything until wake is called.
func haunt(t *testing.T, cluster *testcluster.Cluster, zombie *puppet, halt func() (wake func())) {
	makeTopic(t, cluster, zombie.name, 1)
	zombie.mustDo(t, "begin")
	zombie.mustDo(t, "produce first")
	zombie.mustDo(t, "offset 10")

	wake := halt()
	orders := []string{"produce late", "offset 20", "commit"}
	for _, order := range orders {
		zombie.tell(t, order)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	successor := newClient(t, cluster, kgo.TransactionalID(zombie.name), kgo.DefaultProduceTopic(zombie.name))
	commit(ctx, t, successor, "successor")
	wake()
	for _, order := range orders {
		if answer := zombie.hear(t); answer == "" {
			t.Errorf("a producer that was replaced could %s", order)
		} else {
			t.Logf("%s: %s", order, answer)
		}
	}

	commit(ctx, t, successor, "end")
	if seen := readUntil(ctx, t, cluster, zombie.name, "end"); !slices.Equal(seen, []string{"successor", "end"}) {
		t.Errorf("readers of committed records see %v", seen)
	}
	offsets, err := kadm.NewClient(successor).FetchOffsets(ctx, zombie.name)
	if err != nil {
		t.Fatal(err)
	}
	if o, ok := offsets.Lookup(zombie.name, 0); ok && o.At >= 0 {
		t.Errorf("the group has offset %d of a transaction that was never committed", o.At)
	}
}

// commit writes a record in a transaction of its own.
func commit(ctx context.Context, t *testing.T, producer *kgo.Client, text string) {
	t.Helper()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(ctx, kgo.StringRecord(text)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// readUntil returns what a reader of committed records sees, up to a record that has to come.
func readUntil(ctx context.Context, t *testing.T, c *testcluster.Cluster, topic, last string) (seen []string) {
	t.Helper()
	reader := newClient(t, c, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for !slices.Contains(seen, last) {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%q cannot be read after %v", last, seen)
		}
		fetches.EachRecord(func(r *kgo.Record) { seen = append(seen, string(r.Value)) })
	}
	return seen
}
