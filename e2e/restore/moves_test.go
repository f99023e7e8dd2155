//go:build e2e

package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestErasureDuringMovesAndThenADisaster: a key is erased while a new broker has half of its logs.
// Leaders change by the moves and by a crash, so that each partition's tail is in several streams.
// Then Postgres and all disks are lost. All other records come back, and no file has the key.
func TestErasureDuringMovesAndThenADisaster(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	const secret, perRound = "customer-4711", 100
	ctx, cancel := context.WithTimeout(t.Context(), 10*patience)
	defer cancel()
	s := &scene{ctx: ctx}
	s.Cluster = testcluster.StartCluster(t, t.TempDir(), 3, testcluster.AutoIDs(),
		testcluster.Set("varve.backup.interval.ms", "1000"), testcluster.Set("varve.tail.interval.ms", "200"),
		testcluster.Set("varve.metadata.standby.lag.ms", "500"), testcluster.Set("varve.balance.rate.bytes", "100000"),
		testcluster.Disable("varve.tier.compression", "the test searches objects for the key"))
	client := connect(t, s.Bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	created, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 3, nil, topic)
	if err != nil {
		t.Fatal(err)
	}
	write := func(key string, size int) {
		var records []*kgo.Record
		for i := range int32(partitions * perRound) {
			records = append(records, &kgo.Record{Topic: topic, Partition: i % partitions, Key: []byte(key),
				Value: make([]byte, size)})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	varve := func(line string) {
		args := append(strings.Fields(line), "--config", filepath.Join(s.Broker(1).Dir, "varve.properties"))
		if said, err := exec.CommandContext(ctx, testcluster.Binary(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, said)
		}
	}

	write(secret, 1)
	write("other", 20_000)
	s.Add(t)
	testcluster.Eventually(t, patience, func() error {
		if filesWith(s.LogDir(4), secret) == nil {
			return errors.New("the new broker has not copied the key")
		}
		return nil
	})
	varve("topic erase " + topic + " --no-confirm --key " + secret)
	for _, dir := range []string{s.Dir + "/bucket", s.LogDir(1), s.LogDir(2), s.LogDir(3), s.LogDir(4)} {
		if files := filesWith(dir, secret); files != nil {
			t.Errorf("the key is still in %v", files)
		}
	}

	write("other", 1)
	varve(fmt.Sprint("cluster drain ", s.NodeID(t, 3)))
	s.Remove(t, 3)
	write("other", 1)
	s.Broker(2).Kill(t)
	write("other", 1)
	s.Broker(2).Start(t)
	s.awaitShipped(t, created.ID, s.awaitEnds(t, client)[topic])

	killAll(t, s.Cluster)
	testpg.Exec(t, s.Postgres.URL(), "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
	if err := errors.Join(os.RemoveAll(s.LogDir(1)), os.RemoveAll(s.LogDir(2)), os.RemoveAll(s.LogDir(3))); err != nil {
		t.Fatal(err)
	}
	s.restore(t, "--disks-lost", "--wait", "0")

	consumer := connect(t, s.Bootstrap(), kgo.ConsumeTopics(topic))
	var read [partitions]int64
	for left := 4 * partitions * perRound; left > 0; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %v records: %v", read, err)
		}
		for _, r := range fetches.Records() {
			if string(r.Key) != "other" || r.Offset != perRound+read[r.Partition] {
				t.Fatalf("after %v records, partition %d has %s at %d", read, r.Partition, r.Key, r.Offset)
			}
			read[r.Partition]++
			left--
		}
	}
}

// filesWith returns the files below dir that contain text. Files may vanish meanwhile.
func filesWith(dir, text string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}
