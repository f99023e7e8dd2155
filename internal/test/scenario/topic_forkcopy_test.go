package scenario

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/admin/fork"
	"varve/internal/admin/newtopic"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
)

// startChangelog starts a broker that compacts topic flights on its disk as soon as compact lets it.
func startChangelog(t *testing.T) *tieredCluster {
	t.Helper()
	c := startTiered(t, withCopies, fastCleaner, fastRetention,
		without("varve.undelete.ms", "only forks may keep objects"))
	c.create("cleanup.policy=compact", "min.cleanable.dirty.ratio=0", "delete.retention.ms=0",
		"min.compaction.lag.ms=86400000")
	return c
}

// put writes records such as key=value to a topic. One without a value is a tombstone.
func (c *tieredCluster) put(client *kgo.Client, topic string, records ...string) {
	c.t.Helper()
	for _, text := range records {
		key, value, _ := strings.Cut(text, "=")
		record := &kgo.Record{Topic: topic, Key: []byte(key)}
		if value != "" {
			record.Value = []byte(value)
		}
		c.write(client, record)
	}
}

// transact writes records in a transaction, whose marker gets an offset.
func (c *tieredCluster) transact(writer *kgo.Client, how kgo.TransactionEndTry, marker int64, records ...string) {
	c.t.Helper()
	check(c.t, writer.BeginTransaction())
	c.put(writer, "flights", records...)
	c.endAt(writer, how, marker)
}

// compact lets the broker seal and compact all that a topic has and gets.
func (c *tieredCluster) compact(topic string) {
	c.t.Helper()
	c.set(topic, "min.compaction.lag.ms=0", "varve.upload.max.age.ms=1")
}

// awaitAll waits until compaction has left these records.
func (c *tieredCluster) awaitAll(topic, want string) {
	c.t.Helper()
	eventually(c.t, func() error {
		if records, _ := c.readAll(topic); listRecords(records) != want {
			return fmt.Errorf("topic %s has %q, want %q", topic, listRecords(records), want)
		}
		return nil
	})
}

// awaitNone waits until no segment meets a condition. Meanwhile doomed ones grow old.
func (c *tieredCluster) awaitNone(condition string) {
	c.t.Helper()
	c.awaitSwept(0, `SELECT count(*) FROM remote_segment LEFT JOIN topic USING (topic_id) WHERE `+condition)
}

// awaitBatchAt waits until a fetch at an offset gets a batch. Without one, a consumer that reads to
// the end of the topic would wait there.
func (c *tieredCluster) awaitBatchAt(topic string, offset int64) {
	c.t.Helper()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = 1 << 20
	eventually(c.t, func() error {
		topics, err := c.admin.ListTopics(c.t.Context(), topic)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topics[topic].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		resp, err := req.RequestWith(c.t.Context(), c.client)
		if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions[0].RecordBatches) == 0 {
			return fmt.Errorf("no batch at offset %d: %+v, %v", offset, resp, err)
		}
		return nil
	})
}

const keysMayBeMissing = "keys that were overwritten or deleted after these offsets may be missing"

// TestAForkOfAChangelog: a compacted topic has tombstones and transactions, and is forked within a
// transaction. The original is compacted, gets a new copy, has a key erased, and is deleted for
// good. The fork has its records and its objects all the time. Then it is compacted itself.
func TestAForkOfAChangelog(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startChangelog(t)
	writer := c.newClient(kgo.TransactionalID("writer"))
	c.put(c.client, "flights", "a=1", "b=1", forgotten+"=1", "b=")
	c.transact(writer, kgo.TryAbort, 5, "a=aborted")
	c.transact(writer, kgo.TryCommit, 7, "c=1")

	// The fork shares the first chunk of the segment, and writes the rest anew.
	for i := range 7 {
		c.put(c.client, "flights", "large="+large(i))
	}
	c.transact(writer, kgo.TryCommit, 17, "c=2", "a=2")

	const before = "0:a=1 1:b=1 2:" + forgotten + "=1 3:b= 6:c=1 8:large=0 9:large=1 10:large=2 11:large=3 " +
		"12:large=4 13:large=5 14:large=6"
	c.says("topic fork flights check --offset 0:16 --dry-run", keysMayBeMissing, "nothing was changed")
	c.says("topic fork flights check --offset 0:16", "0 to 15", keysMayBeMissing)
	if end := c.wantAll("check", before); end != 17 { // the marker that aborts c=2 is at 16
		t.Errorf("the fork goes on at offset %d", end)
	}

	c.compact("flights")
	c.awaitAll("flights", "2:"+forgotten+"=1 14:large=6 15:c=2 16:a=2")
	c.awaitNone(`name = 'flights' AND state = 1 AND log_bytes > 2000000`)
	c.expect(false, "erase flights --key "+forgotten, "stay for topic check")
	c.deleteTopic("flights")
	c.awaitNone(`name IS DISTINCT FROM 'check' AND state IN (1, 2) AND claimed_until IS DISTINCT FROM 'infinity'`)
	c.says("tier verify check --max-rate 0")
	c.wantAll("check", before)

	// A tombstone in the fork removes a value that it has shared. The shared objects go then.
	c.put(c.client, "check", forgotten+"=")
	c.compact("check")
	c.awaitAll("check", "0:a=1 6:c=1 14:large=6")
	c.awaitNone(`name IS NULL AND state IN (1, 2)`)
	c.says("tier verify check --max-rate 0")
}

// TestAForkOfWhatCompactionHasLeft: the copy lacks a deleted key with its tombstone, and the last
// records below the cut. The fork goes on at the cut all the same. A fork without a cut has all
// keys, and the command does not warn of it.
func TestAForkOfWhatCompactionHasLeft(t *testing.T) {
	t.Parallel()
	c := startChangelog(t)
	c.put(c.client, "flights", "a=1", "gone="+large(0), "gone=", "b=1", "b=2")
	c.compact("flights")
	c.awaitAll("flights", "0:a=1 4:b=2")

	// The copy may be older than the log, so the test waits until it lacks the large value.
	c.says("topic fork flights uploaded")
	c.awaitNone(`name = 'flights' AND state = 1 AND log_bytes > 100000`)

	c.says("topic fork flights check --offset 0:4", "0 to 3", keysMayBeMissing)
	c.awaitBatchAt("check", 3)
	records, end := c.readAll("check")
	got := strings.Replace(listRecords(records), " 2:gone=", "", 1) // the copy may still have the tombstone
	if got != "0:a=1" || end != 4 {
		t.Errorf("the fork has %q, and goes on at offset %d", got, end)
	}
	if said := c.says("topic fork flights all"); strings.Contains(said, "may be missing") {
		t.Errorf("the fork has all keys, but the command says:\n%s", said)
	}
	c.awaitAll("all", "0:a=1 4:b=2")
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
	check(t, err)
}

// TestFaultsOfACopyThatIsReplacedDuringAFork: the leader makes a new copy before each write of the
// command. The fork has all of the old copy, or all of the new one, and the command says which.
func TestFaultsOfACopyThatIsReplacedDuringAFork(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	c := newCopyCluster(t)
	rewind := c.Mark(t)
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///in-memory"})
	check(t, err)

	testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
		rewind(t)
		old := c.Lead(t, "payments", 0).Segments
		var shown []newtopic.Range
		err := p.RunWithStore(t, c.URL, func(ctx context.Context, store *postgres.Store) (err error) {
			shown, err = (&admin.Service{Config: cfg, Store: store}).Fork(
				context.WithValue(ctx, testcli.BucketKey{}, p.Bucket(c.Bucket)), admin.Superuser{},
				fork.Request{Topic: "payments", As: "check"}, nil)
			return err
		}, func() { replaceCopy(t, c) })
		check(t, err)
		if p.Calm() {
			replaceCopy(t, c)
		}

		want := c.Lead(t, "payments", 0).Segments
		said := shown[0]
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
	testenv.CI(t)
	t.Parallel()
	c := newCopyCluster(t)
	l := c.Lead(t, "payments", 0)
	check(t, c.Store.Forget(t.Context(), []uuid.UUID{l.Segments[1].ID}))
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
