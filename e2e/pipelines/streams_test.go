//go:build e2e

package pipelines

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestStreams runs instances of a Kafka Streams application that counts words with
// exactly_once_v2, while words come. Instances are killed, come back and join, and a broker dies.
// Its changelog is compacted all the time, and one instance loses its state directory. Each count of
// each word is written once, in order.
func TestStreams(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	cluster := testcluster.StartCluster(t, t.TempDir(), 3,
		testcluster.Set("log.cleaner.max.compaction.lag.ms", "1000"))
	makeTopics(t, cluster, "words", "counts")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir := t.TempDir()
	start := func(name string) *job {
		return startJob(t, clientScript(t), "streams", cluster.Bootstrap(), filepath.Join(dir, name))
	}

	words := produce(ctx, t, cluster, "words", func(n int) string { return fmt.Sprintf("word-%d", n*n%53) })
	progress := watch(ctx, t, cluster, "counts")
	admin := kadm.NewClient(newClient(t, cluster))
	goOn := func(members int) { // by themselves the instances share the work, and count on
		t.Helper()
		awaitMembers(t, admin, "counter", members)
		progress.await(progress.count + 500)
	}
	one := start("one")
	goOn(1)
	two := start("two")
	goOn(2)
	one.kill()
	goOn(1)
	start("one")
	goOn(2)

	awaitCompaction(t, cluster)
	two.kill()
	if err := os.RemoveAll(filepath.Join(dir, "two")); err != nil {
		t.Fatal(err)
	}
	start("two")
	goOn(2)
	awaitCompaction(t, cluster)

	cluster.Broker(1).Kill(t)
	goOn(2)
	cluster.Broker(1).Start(t)
	goOn(2)

	spoken, total := words.stop()
	progress.await(total)
	counted := map[string]int{}
	for _, records := range readCommitted(ctx, t, cluster, "counts") {
		for _, r := range records {
			word := string(r.Key)
			counted[word]++
			if got := int(binary.BigEndian.Uint64(r.Value)); got != counted[word] {
				t.Fatalf("count %d of %s says %d", counted[word], word, got)
			}
		}
	}
	for word, n := range spoken {
		if counted[word] != n {
			t.Errorf("%s came %d times, and was counted %d times", word, n, counted[word])
		}
	}
	t.Logf("%d words", total)
}

// awaitCompaction returns when more records were removed from the bucket.
func awaitCompaction(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	removed := func() (records float64) {
		for _, b := range c.Brokers() {
			records += b.Metric(t, "varve_tier_compaction_removed_records_total")
		}
		return records
	}
	before := removed()
	testcluster.Eventually(t, patience, func() error {
		if removed() == before {
			return fmt.Errorf("compaction has stopped after %.0f records", before)
		}
		return nil
	})
}

// awaitMembers returns when a group has so many members and is at rest.
func awaitMembers(t *testing.T, admin *kadm.Client, group string, members int) {
	t.Helper()
	testcluster.Eventually(t, 2*time.Minute, func() error {
		groups, err := admin.DescribeGroups(t.Context(), group)
		if err != nil {
			return err
		}
		if g := groups[group]; g.State != "Stable" || len(g.Members) != members {
			return fmt.Errorf("%d members instead of %d, state %s (%v)", len(g.Members), members, g.State, g.Err)
		}
		return nil
	})
}
