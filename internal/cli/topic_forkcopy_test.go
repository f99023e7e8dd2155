package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/config"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/metadata/postgres"
)

// A changelogRig is a broker whose topic flights is compacted as soon as it can be.
type changelogRig struct {
	*erasureRig
	admin *kadm.Client
}

func startChangelogRig(t *testing.T) changelogRig {
	t.Helper()
	t.Setenv("VARVE_LOG_CLEANER_BACKOFF_MS", "20")
	t.Setenv("VARVE_LOG_RETENTION_CHECK_INTERVAL_MS", "50")
	t.Setenv("VARVE_UNDELETE_MS", "0")
	r := startErasureRig(t, 1, map[string]*string{"cleanup.policy": new("compact"),
		"min.cleanable.dirty.ratio": new("0"), "delete.retention.ms": new("0"), "min.compaction.lag.ms": new(never)})

	// The broker learns of a fork a little later than the command ends.
	r.client = r.producer(kgo.UnknownTopicRetries(-1))
	return changelogRig{r, kadm.NewClient(r.client)}
}

// never is a time in ms that no test lasts.
const never = "86400000"

// put writes records such as key=value to a topic. One without a value is a tombstone.
func (r changelogRig) put(client *kgo.Client, topic string, records ...string) {
	r.t.Helper()
	for _, text := range records {
		key, value, _ := strings.Cut(text, "=")
		record := &kgo.Record{Topic: topic, Key: []byte(key)}
		if value != "" {
			record.Value = []byte(value)
		}
		if err := client.ProduceSync(r.t.Context(), record).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// transact writes records to topic flights in a transaction.
func (r changelogRig) transact(writer *kgo.Client, commit kgo.TransactionEndTry, records ...string) {
	r.t.Helper()
	if err := writer.BeginTransaction(); err != nil {
		r.t.Fatal(err)
	}
	r.put(writer, "flights", records...)
	if err := writer.EndTransaction(r.t.Context(), commit); err != nil {
		r.t.Fatal(err)
	}

	// The marker comes after the answer, and has to take its offset before the next record.
	eventually(r.t, func() error {
		stable, err := r.admin.ListCommittedOffsets(r.t.Context(), "flights")
		end, endErr := r.admin.ListEndOffsets(r.t.Context(), "flights")
		if err != nil || endErr != nil || stable["flights"][0].Offset != end["flights"][0].Offset {
			return fmt.Errorf("the transaction is open: %v, %v", err, endErr)
		}
		return nil
	})
}

// compact lets the broker seal and compact all that a topic has and gets.
func (r changelogRig) compact(topic string) {
	r.t.Helper()
	altered, err := r.admin.AlterTopicConfigs(r.t.Context(), []kadm.AlterConfig{
		{Name: "min.compaction.lag.ms", Value: new("0")}, {Name: "varve.upload.max.age.ms", Value: new("1")}}, topic)
	if err != nil || altered[0].Err != nil {
		r.t.Fatal(err, altered)
	}
}

// read writes a record with the key "end" to a topic, and returns the committed ones before it
// that have other keys, as offset:key=value.
func (r changelogRig) read(topic string) (got string, end int64) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), processTime)
	defer cancel()
	last := &kgo.Record{Topic: topic, Key: []byte("end"), Value: []byte("end")}
	if err := r.client.ProduceSync(ctx, last).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
	reader := newClient(r.t, r.addr, kgo.ConsumeTopics(topic), soonAgain,
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()

	var all []string
	for at := int64(-1); at < last.Offset; {
		if ctx.Err() != nil {
			r.t.Fatalf("topic %s has only %q", topic, all)
		}
		reader.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			at = record.Offset
			if string(record.Key) != "end" {
				all = append(all, fmt.Sprintf("%d:%s=%s", at, record.Key, strings.TrimSpace(string(record.Value))))
			}
		})
	}
	return strings.Join(all, " "), last.Offset
}

// want fails the test unless read finds these records now.
func (r changelogRig) want(topic, want string) (end int64) {
	r.t.Helper()
	got, end := r.read(topic)
	if got != want {
		r.t.Fatalf("topic %s has %q, want %q", topic, got, want)
	}
	return end
}

// await waits until compaction has left these records.
func (r changelogRig) await(topic, want string) {
	r.t.Helper()
	eventually(r.t, func() error {
		if got, _ := r.read(topic); got != want {
			return fmt.Errorf("topic %s has %q, want %q", topic, got, want)
		}
		return nil
	})
}

// awaitNone waits until no segment meets a condition. Meanwhile doomed ones grow old.
func (r changelogRig) awaitNone(condition string) {
	r.t.Helper()
	eventually(r.t, func() error {
		ageSegments(r.t, r.url, "1 hour", `state = 2`)
		n := testpg.Count(r.t, r.url, `SELECT count(*) FROM remote_segment LEFT JOIN topic USING (topic_id)
			WHERE `+condition)
		if n > 0 {
			return fmt.Errorf("%d segments have %s", n, condition)
		}
		return nil
	})
}

// awaitBatchAt waits until a fetch at an offset gets a batch. Without one, a consumer that reads to
// the end of the topic would wait there.
func (r changelogRig) awaitBatchAt(topic string, offset int64) {
	r.t.Helper()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = 1 << 20
	eventually(r.t, func() error {
		topics, err := r.admin.ListTopics(r.t.Context(), topic)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topics[topic].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		resp, err := req.RequestWith(r.t.Context(), r.client)
		if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
			return fmt.Errorf("no batch at offset %d: %+v, %v", offset, resp, err)
		}
		return nil
	})
}

// fork runs varve topic fork flights, which has to succeed and to say all of texts.
func (r changelogRig) fork(args string, texts ...string) (said string) {
	r.t.Helper()
	said, err := forkFlights(r.t, r.config(0), strings.Fields(args)...)
	if err != nil || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) }) {
		r.t.Fatalf("%s: %v, want %q in\n%s", args, err, texts, said)
	}
	return said
}

// verify reads all objects of a topic in the bucket.
func (r changelogRig) verify(topic string) {
	r.t.Helper()
	p := startProgram(r.t, "tier", "verify", topic, "--max-rate", "0", "--config", r.config(0))
	if err := p.end(r.t); err != nil {
		r.t.Fatalf("%v\n%s", err, p.said())
	}
}

const keysMayBeMissing = "keys that were overwritten or deleted after these offsets may be missing"

// TestAForkOfAChangelog: a compacted topic has tombstones and transactions, and is forked within a
// transaction. The original is compacted, gets a new copy, has a key erased, and is deleted for
// good. The fork has its records and its objects all the time. Then it is compacted itself.
func TestAForkOfAChangelog(t *testing.T) {
	r := startChangelogRig(t)
	writer := r.producer(kgo.TransactionalID("writer"))
	r.put(r.client, "flights", "a=1", "b=1", forgotten+"=1", "b=")
	r.transact(writer, kgo.TryAbort, "a=aborted")
	r.transact(writer, kgo.TryCommit, "c=1")

	// The fork shares the first chunk of the segment, and writes the rest anew.
	for i := range 7 {
		r.put(r.client, "flights", "large="+large(i))
	}
	r.transact(writer, kgo.TryCommit, "c=2", "a=2")

	const before = "0:a=1 1:b=1 2:" + forgotten + "=1 3:b= 6:c=1 8:large=0 9:large=1 10:large=2 11:large=3 " +
		"12:large=4 13:large=5 14:large=6"
	r.fork("check --offset 0:16 --dry-run", keysMayBeMissing, "nothing was changed")
	r.fork("check --offset 0:16", "0 to 15", keysMayBeMissing)
	if end := r.want("check", before); end != 17 { // the marker that aborts c=2 is at 16
		t.Errorf("the fork goes on at offset %d", end)
	}

	r.compact("flights")
	r.await("flights", "2:"+forgotten+"=1 14:large=6 15:c=2 16:a=2")
	r.awaitNone(`name = 'flights' AND state = 1 AND log_bytes > 2000000`)
	r.expect(false, "erase flights --key "+forgotten, "stay for topic check")
	if _, err := r.admin.DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	r.awaitNone(`name IS DISTINCT FROM 'check' AND state IN (1, 2) AND claimed_until IS DISTINCT FROM 'infinity'`)
	r.verify("check")
	r.want("check", before)

	// A tombstone in the fork removes a value that it has shared. The shared objects go then.
	r.put(r.client, "check", forgotten+"=")
	r.compact("check")
	r.await("check", "0:a=1 6:c=1 14:large=6")
	r.awaitNone(`name IS NULL AND state IN (1, 2)`)
	r.verify("check")
}

// TestAForkOfWhatCompactionHasLeft: the copy lacks a deleted key with its tombstone, and the last
// records below the cut. The fork goes on at the cut all the same. A fork without a cut has all
// keys, and the command does not warn of it.
func TestAForkOfWhatCompactionHasLeft(t *testing.T) {
	r := startChangelogRig(t)
	r.put(r.client, "flights", "a=1", "gone="+large(0), "gone=", "b=1", "b=2")
	r.compact("flights")
	r.await("flights", "0:a=1 4:b=2")

	// The copy may be older than the log, so the test waits until it lacks the large value.
	r.fork("uploaded")
	r.awaitNone(`name = 'flights' AND state = 1 AND log_bytes > 100000`)

	r.fork("check --offset 0:4", "0 to 3", keysMayBeMissing)
	r.awaitBatchAt("check", 3)
	got, end := r.read("check")
	got = strings.Replace(got, " 2:gone=", "", 1) // the copy may still have the tombstone
	if got != "0:a=1" || end != 4 {
		t.Errorf("the fork has %q, and goes on at offset %d", got, end)
	}
	if said := r.fork("all"); strings.Contains(said, "may be missing") {
		t.Errorf("the fork has all keys, but the command says:\n%s", said)
	}
	r.await("all", "0:a=1 4:b=2")
}

// newCopyCluster returns a cluster whose topic payments is compacted, and has the offsets [0, 30).
// Its leader answers each wish for uploads with that.
func newCopyCluster(t *testing.T) *testfault.Cluster {
	t.Helper()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 3)
	setOnPayments(t, c, "cleanup.policy", "compact")
	c.SQL.Exec(t, `UPDATE broker SET endpoints = '[{"listener": "PLAINTEXT"}]', endpoints_epoch = epoch;
		CREATE FUNCTION promise() RETURNS trigger LANGUAGE plpgsql AS
			'BEGIN NEW.end_offset := 30; NEW.stable := 30; RETURN NEW; END';
		CREATE TRIGGER promise BEFORE INSERT OR UPDATE ON wanted_upload FOR EACH ROW EXECUTE FUNCTION promise()`)
	return c
}

// replaceCopy gives topic payments a new copy that ends at offset 40. Its first segment has the
// same bytes as before.
func replaceCopy(t *testing.T, c *testfault.Cluster) {
	t.Helper()
	l := c.Lead(t, "payments", 0)
	var old []uuid.UUID
	for i := range l.Segments {
		old = append(old, l.Segments[i].ID)
	}
	by := []metadata.RemoteSegment{c.BeginUpload(t, l, 0, 10), c.BeginUpload(t, l, 10, 40)}
	err := c.Store.ReplaceSegments(t.Context(), l.TopicPartition, 1, l.Epoch, old, by, metadata.ReasonNewCopy)
	if err != nil {
		t.Fatal(err)
	}
}

// TestFaultsOfACopyThatIsReplacedDuringAFork: the leader makes a new copy before each write of the
// command. The fork has all of the old copy, or all of the new one, and the command says which.
func TestFaultsOfACopyThatIsReplacedDuringAFork(t *testing.T) {
	c := newCopyCluster(t)
	rewind := c.Mark(t)
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///in-memory"})
	if err != nil {
		t.Fatal(err)
	}

	testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
		rewind(t)
		old := c.Lead(t, "payments", 0).Segments
		var shown any
		err := p.RunWithStore(t, c.URL, func(ctx context.Context, store *postgres.Store) (err error) {
			shown, err = (&admin.ForkTask{Topic: "payments", As: "check"}).Do(
				context.WithValue(ctx, bucketKey{}, p.Bucket(c.Bucket)),
				admin.Environment{Cfg: cfg, Store: store, Out: io.Discard, Caller: admin.Superuser{}})
			return err
		}, func() { replaceCopy(t, c) })
		if err != nil {
			t.Fatal(err)
		}
		if p.Calm() {
			replaceCopy(t, c)
		}

		want := c.Lead(t, "payments", 0).Segments
		said := shown.([]admin.ShownRange)[0]
		if said.End == 30 {
			want = old
		}
		same := func(a, b metadata.RemoteSegment) bool { return a.Objects().ID == b.ID }
		if !slices.EqualFunc(c.Lead(t, "check", 0).Segments, want, same) || said.MayLackKeys {
			t.Errorf("the command says %+v, and the fork does not share all of that copy", said)
		}
		c.WantSettled(t, fmt.Sprintf("check: 0-%d; payments: 0-40", said.End))
	})
}

// TestACopyWithAGapIsNotForked: a restore has not found a segment, which may have had tombstones.
// What lies before the gap can be forked, and so can the rest when the gap is removed.
func TestACopyWithAGapIsNotForked(t *testing.T) {
	c := newCopyCluster(t)
	l := c.Lead(t, "payments", 0)
	if err := c.Store.Forget(t.Context(), []uuid.UUID{l.Segments[1].ID}); err != nil {
		t.Fatal(err)
	}
	err := typedCommand("topic fork payments check --offset 0:25").run(t.Context(), c.URL, c.Bucket)
	wantError(t, err, "lacks offsets 10 to 19")
	typedCommand("topic fork payments before --offset 0:10").mustRun(t, c)

	c.Expire(t, "payments", 0)
	if _, err := c.Store.RaiseLogStart(t.Context(), l.TopicPartition, 1, l.Epoch, 20); err != nil {
		t.Fatal(err)
	}
	typedCommand("topic fork payments check --offset 0:25").mustRun(t, c)
	c.Want(t, "before: 0-10; check: 20-25; payments: 20-30 (removed 0-10)")
}
