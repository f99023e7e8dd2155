//go:build e2e

package pipelines

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestCopiers runs org.apache.kafka.tools.TransactionalMessageCopier as Kafka's own system tests do
// (transactions_test.py): two copiers of one group share a topic, and abort one transaction of
// three. Both are killed in the middle, and so is a broker. Each partition of the copy equals the
// original.
func TestCopiers(t *testing.T) {
	testenv.All(t)
	t.Parallel() // each spends most of its time waiting for sessions to expire
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	makeTopics(t, cluster, "from", "to")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute+time.Duration(*records)*5*time.Millisecond)
	defer cancel()
	fill(ctx, t, cluster, "from", *records)

	copiers := make([]*job, 2)
	start := func(i int) { copiers[i] = startCopier(t, cluster, i) }
	for i := range copiers {
		start(i)
	}

	// Each time that a quarter has been copied, somebody dies.
	progress := watch(ctx, t, cluster, "to")
	progress.await(*records / 4)
	copiers[0].kill()
	start(0)
	progress.await(*records / 4 * 2)
	cluster.Broker(2).Kill(t)
	cluster.Broker(2).Start(t)
	progress.await(*records / 4 * 3)
	copiers[1].kill()
	start(1)
	for i, c := range copiers {
		select {
		case <-c.ended:
		case <-ctx.Done():
			t.Fatalf("copier %d does not come to its end", i)
		}
		if c.err != nil {
			t.Errorf("copier %d ended with %v", i, c.err)
		}
	}

	from := readCommitted(ctx, t, cluster, "from")
	to := readCommitted(ctx, t, cluster, "to")
	for p := range from {
		if err := equalValues(from[p], to[p]); err != nil {
			t.Errorf("partition %d: %v", p, err)
		}
	}
}

func startCopier(t *testing.T, c *testcluster.Cluster, number int) *job {
	t.Helper()
	id := fmt.Sprintf("copier-%d", number)
	classPath, err := exec.Command(testcluster.KafkaScript(t), "classpath").Output()
	if err != nil {
		t.Fatal(err)
	}
	return startJob(t, "java", "-Xmx256m", "-cp", strings.TrimSpace(string(classPath)),
		"org.apache.kafka.tools.TransactionalMessageCopier",
		"--broker-list", c.Bootstrap(), "--transactional-id", id, "--consumer-group", "copiers",
		"--input-topic", "from", "--input-partition", "-1", "--output-topic", "to",
		"--group-mode", "--use-group-metadata", "--enable-random-aborts")
}

// equalValues returns an error that tells where the copy differs from the original.
func equalValues(original, copied []*kgo.Record) error {
	for i := range min(len(original), len(copied)) {
		if !bytes.Equal(original[i].Value, copied[i].Value) {
			return fmt.Errorf("record %d is %s, its copy is %s", i, original[i].Value, copied[i].Value)
		}
	}
	if len(original) != len(copied) {
		return fmt.Errorf("%d records were copied as %d", len(original), len(copied))
	}
	return nil
}
