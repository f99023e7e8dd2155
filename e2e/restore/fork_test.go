//go:build e2e

package restore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

const (
	forked = 2 // partitions of the topic that is forked
	last   = "last"
)

// A ledger writes records to all partitions of a topic. apart is the time between their timestamps.
type ledger struct {
	ctx   context.Context
	next  time.Time
	apart time.Duration
}

// write writes n records that begin with kind, as one batch for each partition.
func (l *ledger) write(t *testing.T, client *kgo.Client, topic, kind string, n int) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		l.next = l.next.Add(l.apart)
		for p := range int32(forked) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Timestamp: l.next,
				Value: fmt.Appendf(nil, "%s %d of %d", kind, i, p)})
		}
	}
	if err := client.ProduceSync(l.ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// writeLarge writes records that make several chunks of the bucket.
func (l *ledger) writeLarge(t *testing.T, client *kgo.Client, topic string) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{1})
	for range 6 {
		l.next = l.next.Add(l.apart)
		for p := range int32(forked) {
			value := make([]byte, 900_000)
			_, _ = random.Read(value) // which never fails
			record := &kgo.Record{Topic: topic, Partition: p, Timestamp: l.next,
				Value: append([]byte("plain "), value...)}
			if err := client.ProduceSync(l.ctx, record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// transact writes n records in a transaction, which stays open.
func (l *ledger) transact(t *testing.T, client *kgo.Client, topic, kind string, n int) {
	t.Helper()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	l.write(t, client, topic, kind, n)
}

func (l *ledger) end(t *testing.T, client *kgo.Client, how kgo.TransactionEndTry) {
	t.Helper()
	if err := client.EndTransaction(l.ctx, how); err != nil {
		t.Fatal(err)
	}
}

// An entry is what a consumer gets of a record.
type entry struct {
	offset, ms int64
	value      string
}

// read returns the records of each partition of a topic, up to the one that says it is the last.
func read(t *testing.T, ctx context.Context, bootstrap, topic string, level kgo.IsolationLevel) [forked][]entry {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	var got [forked][]entry
	for ended := 0; ended < forked; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("reading %s: %v", topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if strings.HasPrefix(string(r.Value), last) {
				ended++
				return
			}
			got[r.Partition] = append(got[r.Partition], entry{r.Offset, r.Timestamp.UnixMilli(), string(r.Value)})
		})
	}
	return got
}

// TestAForkOutlivesItsTopic: a topic has transactions and compressed batches, and is forked as of a
// moment in the middle of a batch, while a transaction was open. Two operators do that at once, and
// one of them has the name. The topic is deleted for good, and the broker starts anew. The fork has
// every record of before that moment, and takes others, also from who had that transaction open.
func TestAForkOutlivesItsTopic(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c := testcluster.StartCluster(t, t.TempDir(), 1,
		testcluster.Disable("varve.undelete.ms", "the topic is deleted for good"),
		testcluster.Set("log.retention.check.interval.ms", "100"))
	producer := func(opts ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.Bootstrap()),
			kgo.ProducerLinger(20*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.ZstdCompression()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	plain := producer()
	settled := producer(kgo.TransactionalID("settled"))
	open := producer(kgo.TransactionalID("open"))
	admin := kadm.NewClient(plain)
	if _, err := admin.CreateTopic(ctx, forked, 1, nil, topic); err != nil {
		t.Fatal(err)
	}

	l := &ledger{ctx: ctx, next: time.Now().Add(-time.Hour), apart: time.Second}
	l.writeLarge(t, plain, topic)
	l.transact(t, settled, topic, "committed", 5)
	l.end(t, settled, kgo.TryCommit)
	l.transact(t, settled, topic, "aborted", 5)
	l.end(t, settled, kgo.TryAbort)
	l.transact(t, open, topic, "open", 5)

	// The markers of transactions are of the time when they end, and lie before that moment, too.
	at := time.Now().Add(2 * time.Minute).Truncate(time.Second)
	l.next = at.Add(-11 * time.Minute)
	l.apart = 2 * time.Minute
	l.write(t, plain, topic, "plain", 10)
	l.end(t, open, kgo.TryCommit)
	l.write(t, plain, topic, last, 1)

	// What was there at that moment, and what of it was committed.
	var all, committed [forked][]entry
	for p, entries := range read(t, ctx, c.Bootstrap(), topic, kgo.ReadUncommitted()) {
		for _, e := range entries {
			if e.ms >= at.UnixMilli() {
				continue
			}
			all[p] = append(all[p], e)
			if strings.HasPrefix(e.value, "plain") || strings.HasPrefix(e.value, "committed") {
				committed[p] = append(committed[p], e)
			}
		}
		if len(all[p]) != 26 || len(committed[p]) != 16 {
			t.Fatalf("partition %d had %d records, %d of them committed", p, len(all[p]), len(committed[p]))
		}
	}

	forkTwice(t, ctx, c, at)
	deleteForGood(t, ctx, c, admin)
	c.Broker(1).Stop(t) // what it had in memory is gone
	c.Broker(1).Start(t)

	l.transact(t, open, "check", last, 1)
	l.end(t, open, kgo.TryCommit)
	for p, got := range read(t, ctx, c.Bootstrap(), "check", kgo.ReadUncommitted()) {
		if !slices.Equal(got, all[p]) {
			t.Errorf("partition %d of the fork has %d records of %d, or others", p, len(got), len(all[p]))
		}
	}
	for p, got := range read(t, ctx, c.Bootstrap(), "check", kgo.ReadCommitted()) {
		if !slices.Equal(got, committed[p]) {
			t.Errorf("partition %d of the fork has %d committed records of %d, or others", p, len(got),
				len(committed[p]))
		}
	}
}

// forkTwice runs the command twice at once, and checks that one of them makes the topic.
func forkTwice(t *testing.T, ctx context.Context, c *testcluster.Cluster, at time.Time) {
	t.Helper()
	type end struct {
		said string
		err  error
	}
	ends := make(chan end)
	for range 2 {
		go func() {
			said, err := exec.CommandContext(ctx, testcluster.Binary(t), "topic", "fork", topic, "check", "--at",
				at.UTC().Format(time.RFC3339), "--config", c.Dir+"/broker-1/varve.properties").CombinedOutput()
			ends <- end{string(said), err}
		}()
	}
	a := <-ends
	b := <-ends
	if a.err != nil {
		a, b = b, a
	}
	if a.err != nil || b.err == nil || !strings.Contains(b.said, "already exists") {
		t.Fatalf("%v\n%s\n%v\n%s", a.err, a.said, b.err, b.said)
	}
}

// deleteForGood deletes the topic, and waits until the bucket has only what the fork needs.
func deleteForGood(t *testing.T, ctx context.Context, c *testcluster.Cluster, admin *kadm.Client) {
	t.Helper()
	if _, err := admin.DeleteTopic(ctx, topic); err != nil {
		t.Fatal(err)
	}
	testcluster.Eventually(t, patience, func() error {
		url := c.Postgres.URL()
		testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour' WHERE state = 2`)
		if testpg.Count(t, url, `SELECT count(*) FROM remote_segment
			WHERE state = 2 AND claimed_until = 'infinity'`) == 0 {
			return errors.New("nothing is held for the fork")
		}
		if n := testpg.Count(t, url, `SELECT count(*) FROM remote_segment WHERE state = 2
			AND claimed_until IS DISTINCT FROM 'infinity'`); n > 0 {
			return fmt.Errorf("%d segments are still to be deleted", n)
		}
		return nil
	})
}
