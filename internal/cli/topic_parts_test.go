package cli

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestRemovedRecordsOfACompactedTopic: somebody deletes records up to the middle of an aborted
// transaction. They come back without the aborted one, also when compaction and a new copy have
// dropped what told of the abort. What is removed from that copy comes back apart from them.
func TestRemovedRecordsOfACompactedTopic(t *testing.T) {
	p, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100", "log.cleaner.backoff.ms": "100"})
	plain := []kgo.Opt{kgo.DefaultProduceTopic("flights"), kgo.ProducerBatchCompression(kgo.NoCompression())}
	client := newClient(t, addr, plain...)
	admin := kadm.NewClient(client)
	set := map[string]*string{}
	for name, value := range map[string]string{"cleanup.policy": "compact,delete", "segment.bytes": "1048576",
		"varve.upload.max.age.ms": "100", "min.cleanable.dirty.ratio": "0.01", "min.compaction.lag.ms": "3600000"} {
		set[name] = &value
	}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(admin.CreateTopic(t.Context(), 1, 1, set, "flights"))

	write := func(c *kgo.Client, key, value string) {
		t.Helper()
		must(c.ProduceSync(t.Context(), kgo.KeyStringRecord(key, value)).First())
	}
	deleteBefore := func(offset int64) {
		t.Helper()
		var upTo kadm.Offsets
		upTo.AddOffset("flights", 0, offset, -1)
		must(admin.DeleteRecords(t.Context(), upTo))
	}
	restore := func(as, want string, args ...string) (said string) {
		t.Helper()
		config := filepath.Join(filepath.Dir(logDir), "varve.properties")
		command := startProgram(t,
			append([]string{"topic", "restore", "flights", "--records", "--as", as, "--config", config}, args...)...)
		if err := command.end(t); err != nil {
			t.Fatalf("%v\n%s", err, command.said())
		}
		if got := committedKeys(t, addr, as); got != want {
			t.Fatalf("%s has %q, want %q\n%s", as, got, want, command.said())
		}
		return command.said()
	}

	// Two large records do not fit into one segment. So the marker is in a later one.
	for i, key := range []string{"a", "b", "a", "b"} {
		write(client, key, fmt.Sprint(i))
	}
	aborting := newClient(t, addr, append(plain, kgo.TransactionalID("aborting"))...)
	must(nil, aborting.BeginTransaction())
	write(aborting, "aborted", large(4))
	write(client, "c", large(5))
	must(nil, aborting.EndTransaction(t.Context(), kgo.TryAbort))
	awaitTiered(t, client, 7)

	deleteBefore(5)
	const first = "0:a 1:b 2:a 3:b "
	if said := restore("at-once", first); strings.Contains(said, "count as aborted") {
		t.Errorf("the copy has the marker, but:\n%s", said)
	}

	write(client, "c", "small")
	awaitTiered(t, client, 8)
	compact := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "min.compaction.lag.ms"}}
	must(admin.AlterTopicConfigs(t.Context(), compact, "flights"))
	p.await(t, "the bucket has a new copy of a compacted log")
	restore("replaced", first)

	deleteBefore(8)
	if said := restore("later", first); !strings.Contains(said, "--part 2") {
		t.Errorf("the other part is not named:\n%s", said)
	}
	restore("second", "7:c ", "--part", "2")
}

// TestRemovedRecordsThatNoCopyHad: they are in the active segment of a compacted topic when a
// client deletes them. The command has them uploaded.
func TestRemovedRecordsThatNoCopyHad(t *testing.T) {
	_, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100"})
	client := newClient(t, addr, kgo.DefaultProduceTopic("flights"))
	admin := kadm.NewClient(client)
	policy := "compact,delete"
	if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": &policy},
		"flights"); err != nil {
		t.Fatal(err)
	}
	err := client.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "1"), kgo.KeyStringRecord("b", "2")).FirstErr()
	if err != nil {
		t.Fatal(err)
	}
	var upTo kadm.Offsets
	upTo.AddOffset("flights", 0, 2, -1)
	if _, err := admin.DeleteRecords(t.Context(), upTo); err != nil {
		t.Fatal(err)
	}

	command := startProgram(t, "topic", "restore", "flights", "--records", "--as", "back", "--config",
		filepath.Join(filepath.Dir(logDir), "varve.properties"))
	if err := command.end(t); err != nil {
		t.Fatalf("%v\n%s", err, command.said())
	}
	if got := committedKeys(t, addr, "back"); got != "0:a 1:b " {
		t.Errorf("%q has come back", got)
	}
}

// committedKeys returns the offsets and keys that a consumer of committed records finds in a topic.
// It writes a record, by which it knows the end.
func committedKeys(t *testing.T, addr, topic string) (found string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	client := newClient(t, addr, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	end, err := client.ProduceSync(ctx, &kgo.Record{Topic: topic}).First()
	if err != nil {
		t.Fatal(err)
	}

	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if r.Offset == end.Offset {
				return found
			}
			found += fmt.Sprintf("%d:%s ", r.Offset, r.Key)
		}
	}
}
