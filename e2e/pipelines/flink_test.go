//go:build e2e

package pipelines

import (
	"context"
	"strconv"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestFlink runs a Flink job that copies a topic with DeliveryGuarantee.EXACTLY_ONCE. Its process
// is killed, which leaves transactions that only its last checkpoint knows of, and a broker dies.
// The copy has each record once.
func TestFlink(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	makeTopics(t, cluster, "from", "to")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	checkpoints := t.TempDir()
	start := func() *job { return startJob(t, clientScript(t), "flink", cluster.Bootstrap(), checkpoints) }

	producer := produce(ctx, t, cluster, "from", strconv.Itoa)
	progress := watch(ctx, t, cluster, "to")
	more := func() { progress.await(progress.count + 500) }
	copier := start()
	more()
	more()
	copier.kill()
	start()
	more()
	cluster.Broker(1).Kill(t)
	more()
	cluster.Broker(1).Start(t)
	more()

	sent, total := producer.stop()
	progress.await(total)
	copied := map[string]int{}
	for _, records := range readCommitted(ctx, t, cluster, "to") {
		for _, r := range records {
			copied[string(r.Value)]++
		}
	}
	for value := range sent {
		if copied[value] != 1 {
			t.Errorf("record %s was copied %d times", value, copied[value])
		}
	}
	t.Logf("%d records", total)
}
