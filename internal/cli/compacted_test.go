package cli

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestACompactedTopicSurvivesAllDisks: keys are written several times, compacted, and written
// again. Then Postgres and all disks are lost. From the bucket a consumer reads the last values,
// before and after the log is on the new disk, and none that was deleted. varve tier verify
// finds nothing wrong with the copy.
func TestACompactedTopicSurvivesAllDisks(t *testing.T) {
	useProcesses(t)
	bucket := t.TempDir()
	settings := func(url string) map[string]string {
		return map[string]string{"node.id": "1", "varve.metadata.url": url, "varve.bucket.url": "file://" + bucket,
			"varve.backup.interval.ms": "100", "remote.log.manager.task.interval.ms": "100",
			"log.cleaner.backoff.ms": "100"}
	}
	p, addr, _ := startBroker(t, settings(testpg.URL(t)))
	ctx, cancel := context.WithTimeout(t.Context(), 3*processTime)
	defer cancel()

	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	set := map[string]*string{}
	for name, value := range map[string]string{"cleanup.policy": "compact", "segment.bytes": "1048576",
		"varve.upload.max.age.ms": "100", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0"} {
		set[name] = &value
	}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, set, "flights"); err != nil {
		t.Fatal(err)
	}

	want := map[string]string{}
	end := int64(0)
	write := func(key, value string) {
		r := &kgo.Record{Key: []byte(key), Value: []byte(value)}
		want[key] = value
		if value == "" {
			r.Value = nil
			delete(want, key)
		}
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		end++
	}
	for round := range 4 {
		for i := range 5 {
			write(fmt.Sprint("key ", i), large(10*round+i))
		}
		write(fmt.Sprint("key ", round), "")
		awaitTiered(t, client, end)
	}
	p.await(t, "the bucket has a new copy of a compacted log")
	awaitBackup(t, p)
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}

	fresh := testpg.EmptyURL(t)
	restore := startProgram(t, "restore", "--wait=0",
		"--bucket", "file://"+bucket, "--url", fresh, "--disks-lost")
	if err := restore.end(t); err != nil {
		t.Fatalf("%v\n%s", err, restore.said())
	}

	t.Setenv("VARVE_BUCKET_URL", "file://"+bucket)
	verify := startProgram(t, "tier", "verify", "flights", "--url", fresh)
	if err := verify.end(t); err != nil || strings.Contains(verify.said(), "verified 0 ") {
		t.Errorf("%v\n%s", err, verify.said())
	}

	p, addr, _ = startBroker(t, settings(fresh))
	if got := lastValues(ctx, t, addr, end); !maps.Equal(got, want) {
		t.Errorf("from the bucket: %d keys, want %d", len(got), len(want))
	}
	p.await(t, "a compacted log is whole again")
	if got := lastValues(ctx, t, addr, end); !maps.Equal(got, want) {
		t.Errorf("from the disk: %d keys, want %d", len(got), len(want))
	}
}

// lastValues reads topic flights up to offset end, and returns the last value of each key.
func lastValues(ctx context.Context, t *testing.T, addr string, end int64) map[string]string {
	t.Helper()
	client := newClient(t, addr, kgo.ConsumeTopics("flights"), kgo.KeepControlRecords())
	defer client.Close()

	// Compaction may have taken the last records. A new one says where the end is.
	last := kgo.StringRecord("the end")
	last.Topic = "flights"
	last.Key = []byte("the end")
	if err := client.ProduceSync(ctx, last).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if last.Offset < end {
		t.Errorf("the log goes on at offset %d, not behind %d", last.Offset, end)
	}

	values := map[string]string{}
	for next := int64(0); next <= last.Offset; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if r.Value == nil {
				delete(values, string(r.Key))
			} else {
				values[string(r.Key)] = string(r.Value)
			}
		})
	}
	delete(values, "the end")
	return values
}
