package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestAbortsOfAGapSurviveForksAndRestores: a damaged segment has the marker that aborts the record
// at offset 0, and uploads pass it. No consumer of committed records gets that record: not from a
// fork, not when the topic is deleted and restored, and not when only the bucket is left.
func TestAbortsOfAGapSurviveForksAndRestores(t *testing.T) {
	useProcesses(t)
	bucket := "file://" + t.TempDir()
	settings := func(url string) map[string]string {
		return map[string]string{"node.id": "1", "varve.metadata.url": url, "varve.bucket.url": bucket,
			"remote.log.manager.task.interval.ms": "100", "varve.backup.interval.ms": "100",
			"log.retention.ms": "-1", "log.local.retention.ms": "-1", "log.segment.bytes": "1048576",
			"varve.metadata.standby.lag.ms": "0"}
	}
	p := &pair{t: t, url: testpg.URL(t)}
	var broker *program
	broker, p.addr, p.dirs[0] = startBroker(t, settings(p.url))
	p.brokers = [2]*program{broker, broker}
	config := filepath.Join(filepath.Dir(p.dirs[0]), "varve.properties")
	stop := func() {
		t.Helper()
		if err := errors.Join(broker.cmd.Process.Signal(syscall.SIGTERM), broker.end(t)); err != nil {
			t.Fatalf("%v\n%s", err, broker.said())
		}
	}

	p.connect()
	p.endTransactionsInOneSegment()
	p.rot(0, 2, 0)
	p.set("remote.log.copy.disable", "false")
	p.awaitLive("0-1 1-2 5-7")

	// A transaction that is open where a fork ends counts as aborted there.
	committed := map[string][]int64{"before": nil, "inside": nil, "behind": {1, 5}, "whole": {1, 5, 7}}
	for _, fork := range []string{"before --offset 0:2", "inside --offset 0:4", "behind --offset 0:7", "whole"} {
		mustSay(t, "has these records", words("topic fork flights "+fork, "--allow-gaps", "--config", config)...)
	}
	for topic, want := range committed {
		p.wantCommitted(topic, want)
	}

	// The operator gives the gap up. Its own transaction index goes with it.
	stop()
	files, err := filepath.Glob(strings.TrimSuffix(p.file(0, 0), "0.log") + "[012].*")
	for _, file := range files {
		err = errors.Join(err, os.Remove(file))
	}
	if err != nil {
		t.Fatal(err)
	}
	broker, p.addr = startConfigured(t, config)
	p.connect()
	if _, err := kadm.NewClient(p.client).DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	mustSay(t, "topic back is back", "topic", "restore", "flights", "--as", "back", "--config", config)
	committed["back"] = committed["whole"]
	p.wantCommitted("back", committed["back"])

	awaitBackup(t, broker)
	stop()
	fresh := testpg.EmptyURL(t)
	restore := startProgram(t, "restore", "--wait=0",
		"--bucket", bucket, "--metadata", fresh, "--disks-lost")
	if err := restore.end(t); err != nil {
		t.Fatalf("%v\n%s", err, restore.said())
	}
	_, p.addr, _ = startBroker(t, settings(fresh))
	for topic, want := range committed {
		p.wantCommitted(topic, want)
	}
}

// endTransactionsInOneSegment makes topic flights without uploads, and writes these segments:
//
//   - offset 0: a record of producer a
//   - offset 1: a record of producer c
//   - offsets 2 to 4: a record outside of transactions, the abort of a, and the commit of c
//   - offsets 5 and 6: another record of a, and its commit
//   - offset 7: a record outside of transactions
func (p *pair) endTransactionsInOneSegment() {
	t := p.t
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := kadm.NewClient(p.client).CreateTopic(t.Context(), 1, 1,
		map[string]*string{"remote.log.copy.disable": new("true")}, "flights")
	must(err)
	write := func(by *kgo.Client, offset int) {
		t.Helper()
		must(by.ProduceSync(t.Context(), kgo.StringRecord(large(offset))).FirstErr())
	}

	// The coordinator may answer before the marker is in the log.
	end := func(by *kgo.Client, how kgo.TransactionEndTry, offset int64) {
		t.Helper()
		must(by.EndTransaction(t.Context(), how))
		const latest = -1
		awaitOffset(t, p.client, latest, offset+1)
	}

	a := p.eagerClient("flights", kgo.TransactionalID("a"))
	c := p.eagerClient("flights", kgo.TransactionalID("c"))
	must(errors.Join(a.BeginTransaction(), c.BeginTransaction()))
	write(a, 0)
	write(c, 1)
	write(p.client, 2)
	end(a, kgo.TryAbort, 3)
	end(c, kgo.TryCommit, 4)
	must(a.BeginTransaction())
	write(a, 5)
	end(a, kgo.TryCommit, 6)
	write(p.client, 7)
}

// eagerClient returns a producer for a topic that the broker may not know or lead yet.
func (p *pair) eagerClient(topic string, options ...kgo.Opt) *kgo.Client {
	const pause = 20 * time.Millisecond
	return newClient(p.t, p.addr, append(options, kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(pause),
		kgo.RetryBackoffFn(func(int) time.Duration { return pause }))...)
}

// wantCommitted checks the offsets of the large records that a consumer of committed records gets
// from a topic. It adds a small record, by which the consumer knows that it has read all.
func (p *pair) wantCommitted(topic string, want []int64) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), processTime)
	defer cancel()
	client := p.eagerClient(topic, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	last := kgo.StringRecord("end")
	if err := client.ProduceSync(ctx, last).FirstErr(); err != nil {
		p.t.Fatalf("topic %s: %v", topic, err)
	}

	client.AddConsumeTopics(topic)
	var got []int64
	for at := int64(-1); at < last.Offset; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			p.t.Fatalf("topic %s, behind offset %d: %v", topic, at, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			at = r.Offset
			if string(r.Value) != "end" {
				got = append(got, at)
			}
		})
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("topic %s has committed records at offsets %v, want %v", topic, got, want)
	}
}
