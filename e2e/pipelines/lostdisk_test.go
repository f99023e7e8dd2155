//go:build e2e

package pipelines

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const (
	patience = 2 * time.Minute
	// perRound is how many words and how many lines the programs get at a time.
	perRound = 100
	// vocabulary is how many different words there are.
	vocabulary = 10
)

// TestStateComesBackFromTheBucket: the only broker loses its disk, and Kafka Streams its local
// state. The operator does what the runbook says. Then Streams goes on from its counts, Connect has
// its connector and goes on from its offsets, and _schemas reads as before.
func TestStateComesBackFromTheBucket(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	cluster := testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("varve.upload.max.age.ms", "500"),
		testcluster.Set("log.cleaner.min.cleanable.ratio", "0"))
	makeTopics(t, cluster, "words", "counts", "lines")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	startStreams := func() *job { return startJob(t, clientScript(t), "streams", cluster.Bootstrap(), t.TempDir()) }

	// The three of them get some state, and the bucket gets all topics.
	streams := startStreams()
	connect := startConnect(t, cluster)
	schemas := writeSchemas(ctx, t, cluster)
	writeWords(ctx, t, cluster)
	file := newLineFile(t)
	file.appendRound(t)
	connect.addSource(t, "source", file.Name(), "lines")
	watch(ctx, t, cluster, "counts").await(perRound)
	connect.awaitAnswer(t, "/connectors/source/offsets", fmt.Sprintf(`"position":%d}`, file.bytes))
	streams.kill()
	connect.kill()
	awaitUploads(ctx, t, cluster)

	cluster.Broker(1).Kill(t)
	if err := os.RemoveAll(cluster.LogDir(1)); err != nil {
		t.Fatal(err)
	}
	cluster.Broker(1).Start(t)
	electUncleanly(ctx, t, cluster)

	startStreams() // in an empty directory
	connect = startConnect(t, cluster)
	if got := lastValues(readCommitted(ctx, t, cluster, "_schemas")[0]); !maps.Equal(got, schemas) {
		t.Errorf("_schemas has %v, want %v", got, schemas)
	}
	writeWords(ctx, t, cluster)
	file.appendRound(t)
	connect.awaitAnswer(t, "/connectors", `["source"]`)
	expectEachLineOnce(ctx, t, cluster, 2*perRound)
	expectCountsInOrder(ctx, t, cluster, 2*perRound)
}

// writeSchemas makes the topic _schemas as a schema registry does, and overwrites and deletes keys
// in it. It returns the values that are left.
func writeSchemas(ctx context.Context, t *testing.T, c *testcluster.Cluster) map[string]string {
	t.Helper()
	client := newClient(t, c, kgo.DefaultProduceTopic("_schemas"))
	compacted := map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, -1, compacted, "_schemas"); err != nil {
		t.Fatal(err)
	}

	history := []*kgo.Record{
		kgo.KeyStringRecord("orders", "version 1"),
		kgo.KeyStringRecord("users", "version 1"),
		kgo.KeyStringRecord("drafts", "version 1"),
		kgo.KeyStringRecord("orders", "version 2"),
		{Key: []byte("drafts")},
		kgo.KeyStringRecord("orders", "version 3"),
	}
	for _, r := range history {
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return map[string]string{"orders": "version 3", "users": "version 1"}
}

// lastValues returns the last value of each key that is not deleted.
func lastValues(records []*kgo.Record) map[string]string {
	values := map[string]string{}
	for _, r := range records {
		values[string(r.Key)] = string(r.Value)
		if r.Value == nil {
			delete(values, string(r.Key))
		}
	}
	return values
}

// writeWords gives Streams a round of words.
func writeWords(ctx context.Context, t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	var words []*kgo.Record
	for n := range perRound {
		words = append(words, kgo.KeyStringRecord(fmt.Sprint(n), fmt.Sprint("word-", n%vocabulary)))
	}
	if err := newClient(t, c, kgo.DefaultProduceTopic("words")).ProduceSync(ctx, words...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// awaitUploads waits until the bucket has every topic up to its end. A segment that was doomed
// counts, too: Streams deletes what it has read of its own topic for repartitioning.
func awaitUploads(ctx context.Context, t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	admin := kadm.NewClient(newClient(t, c))
	testcluster.Eventually(t, patience, func() error {
		ends, err := admin.ListEndOffsets(ctx)
		if err == nil {
			err = ends.Error()
		}
		if err != nil {
			return err
		}

		var written int64
		ends.Each(func(o kadm.ListedOffset) { written += o.Offset })
		uploaded := testpg.Count(t, c.Postgres.URL(), `SELECT coalesce(sum(reached), 0)::bigint
			FROM (SELECT max(end_offset) AS reached FROM remote_segment WHERE state IN (1, 2)
				GROUP BY topic_id, partition) ends`)
		if int64(uploaded) != written {
			return fmt.Errorf("the bucket has %d of %d offsets", uploaded, written)
		}
		return nil
	})
}

// electUncleanly runs the runbook's command for partitions whose only replica has lost its disk.
func electUncleanly(ctx context.Context, t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	const tool = "org.apache.kafka.tools.LeaderElectionCommand"
	out, err := exec.CommandContext(ctx, testcluster.KafkaScript(t), "run", tool, "--bootstrap-server", c.Bootstrap(),
		"--election-type", "unclean", "--all-topic-partitions").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "_schemas-0") {
		t.Fatalf("kafka-leader-election: %v\n%s", err, out)
	}
}

// expectEachLineOnce waits for so many lines. A connector without its offsets would repeat the
// first ones.
func expectEachLineOnce(ctx context.Context, t *testing.T, c *testcluster.Cluster, lines int) {
	t.Helper()
	watch(ctx, t, c, "lines").await(lines)
	seen := map[string]bool{}
	for _, records := range readCommitted(ctx, t, c, "lines") {
		for _, r := range records {
			if seen[string(r.Value)] {
				t.Fatalf("Connect has written %q twice", r.Value)
			}
			seen[string(r.Value)] = true
		}
	}
}

// expectCountsInOrder waits for the counts of so many words. An application without its state would
// begin at 1 again.
func expectCountsInOrder(ctx context.Context, t *testing.T, c *testcluster.Cluster, words int) {
	t.Helper()
	watch(ctx, t, c, "counts").await(words)
	counted := map[string]int{}
	for _, records := range readCommitted(ctx, t, c, "counts") {
		for _, r := range records {
			word := string(r.Key)
			counted[word]++
			if got := int(binary.BigEndian.Uint64(r.Value)); got != counted[word] {
				t.Fatalf("count %d of %s says %d", counted[word], word, got)
			}
		}
	}

	for word, n := range counted {
		if n != words/vocabulary {
			t.Errorf("%s came %d times, and was counted %d times", word, words/vocabulary, n)
		}
	}
}
