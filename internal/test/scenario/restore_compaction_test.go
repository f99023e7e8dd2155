package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/bucket/buckets"
	"varve/internal/cli"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// A compactedCluster has the compacted topic "state" on its first broker. Each upload seals the active segment.
type compactedCluster struct {
	pipeline
	producer *kgo.Client // transactional
}

func startCompactedCluster(t *testing.T, options ...testcluster.ClusterOption) *compactedCluster {
	testenv.CI(t)
	t.Parallel()
	c := &compactedCluster{pipeline: pipeline{t: t, Cluster: testcluster.New(t, inprocess.Run(), testcluster.Brokers(1),
		testcluster.ManualJobs(), testcluster.Options(options...), testcluster.Settings("log.cleanup.policy=compact",
			"log.cleaner.min.cleanable.ratio=0", "log.cleaner.delete.retention.ms=1"))}}
	c.client = c.newClient()
	c.create("state", 1, "cleanup.policy", "compact")
	c.set("varve.upload.max.age.ms", "1")
	c.producer = c.newClient(kgo.TransactionalID("job"))
	return c
}

func (c *compactedCluster) set(name, value string) {
	c.t.Helper()
	altered, err := kadm.NewClient(c.client).AlterTopicConfigs(c.t.Context(),
		[]kadm.AlterConfig{{Name: name, Value: &value}}, "state")
	c.must(nil, err)
	c.must(nil, altered[0].Err)
}

// put writes words of the form key=value. One without a value deletes its key.
func (c *compactedCluster) put(client *kgo.Client, words string) {
	c.t.Helper()
	for word := range strings.FieldsSeq(words) {
		key, value, hasValue := strings.Cut(word, "=")
		r := &kgo.Record{Topic: "state", Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		c.must(nil, client.ProduceSync(c.t.Context(), r).FirstErr())
	}
}

func (c *compactedCluster) begin(words string) {
	c.t.Helper()
	c.must(nil, c.producer.BeginTransaction())
	c.put(c.producer, words)
}

// end waits for the marker.
func (c *compactedCluster) end(how kgo.TransactionEndTry) {
	c.t.Helper()
	c.must(nil, c.producer.EndTransaction(c.t.Context(), how))
	testcluster.Eventually(c.t, time.Minute, func() error {
		stable, err := kadm.NewClient(c.client).ListCommittedOffsets(c.t.Context(), "state")
		if err == nil && stable["state"][0].Offset != c.logEnd() {
			err = errors.New("the transaction is open")
		}
		return err
	})
}

func (c *compactedCluster) logEnd() int64 {
	c.t.Helper()
	ends, err := kadm.NewClient(c.client).ListEndOffsets(c.t.Context(), "state")
	c.must(nil, errors.Join(err, ends.Error()))
	return ends["state"][0].Offset
}

// withStore calls f with the cluster's database, and the partition of "state".
func (c *compactedCluster) withStore(f func(*postgres.Store, *metadata.Partition)) {
	c.t.Helper()
	store, err := postgres.Open(c.t.Context(), postgres.Config{URL: c.DatabaseURL()})
	c.must(nil, err)
	defer store.Close()
	im, err := store.Snapshot(c.t.Context())
	c.must(nil, err)
	f(store, im.ByName["state"].Partitions[0])
}

func (c *compactedCluster) live() (rows []metadata.RemoteSegment) {
	c.t.Helper()
	c.withStore(func(store *postgres.Store, p *metadata.Partition) {
		var err error
		rows, err = store.LiveSegments(c.t.Context(), p.TopicPartition, 0, 100)
		c.must(nil, err)
	})
	return rows
}

// await runs jobs of the first broker until the live segments are as wanted.
func (c *compactedCluster) await(what string, isWanted func([]metadata.RemoteSegment) bool, jobs ...string) {
	c.t.Helper()
	testcluster.Eventually(c.t, 20*time.Second, func() error {
		var failed error
		for _, job := range jobs {
			failed = errors.Join(failed, c.Broker(1).Jobs.RunOnce(job))
		}
		if rows := c.live(); !isWanted(rows) {
			return fmt.Errorf("no %s: %+v (%v)", what, rows, failed)
		}
		return nil
	})
}

// upload returns when the bucket has all records written so far. The log may grow meanwhile: after a restore the
// coordinator writes abort markers in the background.
func (c *compactedCluster) upload() {
	c.t.Helper()
	end := c.logEnd()
	c.await("upload", func(rows []metadata.RemoteSegment) bool {
		return len(rows) > 0 && rows[len(rows)-1].EndOffset >= end
	}, "tail", "upload")
}

// compact returns when a pass has looked at all records written so far, and has changed the first segment.
func (c *compactedCluster) compact() {
	c.t.Helper()
	end := c.logEnd()
	c.upload()
	c.await("pass", func(rows []metadata.RemoteSegment) bool { return rows[0].CompactedTo >= end }, "upload",
		"compact-small")
}

// run fails the test unless a command ends as expected, and says all of want.
func (c *compactedCluster) run(succeeds bool, line string, want ...string) {
	c.t.Helper()
	var said bytes.Buffer
	status := cli.Run(c.t.Context(), strings.Fields(line+" --config "+c.ConfigFile(1)),
		cli.Env{Stdin: &bytes.Buffer{}, Stdout: &said, Stderr: &said})
	lacks := func(text string) bool { return !strings.Contains(said.String(), text) }
	if succeeds != (status == 0) || slices.ContainsFunc(want, lacks) {
		c.t.Fatalf("varve %s: status %d, want %q in\n%s", line, status, want, said.String())
	}
}

// restoreFrom loses all but the bucket as it is now. If backups is a directory, only its backups are left.
func (c *compactedCluster) restoreFrom(backups string, succeeds bool, want ...string) {
	c.t.Helper()
	t, saved := c.t, c.copyOf(c.BucketDir())
	c.producer.Close()
	c.StopAll(t)
	for _, b := range c.Brokers() {
		c.must(nil, os.RemoveAll(b.LogDir(t)))
	}
	c.must(nil, errors.Join(os.RemoveAll(c.BucketDir()), os.CopyFS(c.BucketDir(), os.DirFS(saved))))
	if dir := filepath.Join(c.BucketDir(), "backup"); backups != "" {
		c.must(nil, errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(backups))))
	}

	c.Reconfigure(t, testcluster.Database(testpg.URL(t)))
	c.run(succeeds, "restore --disks-lost --take-over", want...)
	t.Cleanup(func() { c.StopAll(t) }) // before that database is dropped
	c.StartAll(t)
	c.client = c.newClient()
}

func (c *compactedCluster) copyOf(dir string) string {
	saved := filepath.Join(c.t.TempDir(), "copy")
	c.must(nil, os.CopyFS(saved, os.DirFS(dir)))
	return saved
}

// wantState replays the committed records. want has the keys in order.
func (c *compactedCluster) wantState(want string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	last := &kgo.Record{Topic: "state", Key: []byte("end")}
	c.must(nil, c.client.ProduceSync(ctx, last).FirstErr())
	consumer := c.newClient(kgo.ConsumeTopics("state"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()

	var state []string
	for offset := int64(-1); offset < last.Offset; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			offset = r.Offset
			state = slices.DeleteFunc(state, func(s string) bool { return strings.HasPrefix(s, string(r.Key)+"=") })
			if r.Value != nil {
				state = append(state, string(r.Key)+"="+string(r.Value))
			}
		})
		c.must(nil, ctx.Err())
	}
	slices.Sort(state)
	if got := strings.Join(state, " "); got != want {
		c.t.Fatalf("the state is %q, want %q", got, want)
	}
}

func (c *compactedCluster) remove(key string) {
	c.must(nil, os.Remove(filepath.Join(c.BucketDir(), key)))
}

// TestARestoreFromBeforeTheHandover: the backup is of feature level 4, and has the copy of a compacted log. That is
// handed over, passes remove values and their tombstones, and all replaced objects are deleted.
func TestARestoreFromBeforeTheHandover(t *testing.T) {
	c := startCompactedCluster(t, testcluster.FeatureLevel(feature.Takeover))
	c.put(c.client, "kept=1 deleted=1 changed=1 late=1")
	c.upload()
	c.begin("deleted changed=2")
	c.end(kgo.TryCommit)
	c.upload()
	c.RunJobs(t, "backup")
	backups := c.copyOf(filepath.Join(c.BucketDir(), "backup"))
	if rows := c.live(); !rows[0].IsOfCopy() {
		t.Fatalf("no copy: %+v", rows)
	}

	c.begin("kept aborted=1")
	c.end(kgo.TryAbort)
	c.Compact(t)
	c.withStore(func(store *postgres.Store, _ *metadata.Partition) {
		c.must(store.RaiseFeatureLevel(t.Context(), feature.BucketCompaction, false))
	})
	c.await("handover", func(rows []metadata.RemoteSegment) bool { return rows[0].CompactedTo > 0 }, "upload")
	c.begin("late changed=3 new=1")
	c.end(kgo.TryCommit)
	c.compact()
	testpg.Exec(t, c.DatabaseURL(), `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour'
		WHERE reason = '`+metadata.ReasonNewCopy+`'`)
	c.ExpireTombstones(t)
	c.put(c.client, "tail=1")
	c.RunJobs(t, "tail")
	c.run(true, "restore --drill")
	c.run(true, "tier verify --max-rate 0", " 0 problems")

	c.restoreFrom(backups, true)
	if rows := c.live(); slices.ContainsFunc(rows, func(r metadata.RemoteSegment) bool { return r.IsOfCopy() }) {
		t.Errorf("a copy is back: %+v", rows)
	}
	c.wantState("changed=3 kept=1 new=1 tail=1")
	c.run(true, "restore accept")
	c.put(c.client, "kept")
	c.compact()
	c.wantState("changed=3 new=1 tail=1")
}

// TestADamagedResult: it gets its inputs back. Once these are deleted, it is a loss of keys.
func TestADamagedResult(t *testing.T) {
	c := startCompactedCluster(t)
	c.put(c.client, "kept=1 deleted=1 changed=1")
	c.upload()
	c.put(c.client, "deleted changed=2")
	c.compact()
	damaged := c.live()[0]
	c.remove(tiering.LogKey(&damaged))
	c.run(false, "tier verify --max-rate 0", "the segments that compaction has made it of")
	c.await("inputs", func(rows []metadata.RemoteSegment) bool { return rows[0].CompactedTo == 0 }, "repair-remote")
	c.wantState("changed=2 kept=1")

	c.compact()
	c.ExpireTombstones(t)
	c.wantState("changed=2 kept=1")
	c.remove(tiering.LogKey(&c.live()[0]))
	c.run(false, "tier verify --max-rate 0")
	c.RunJobs(t, "repair-remote")
	c.run(true, "tier accept-loss state --dry-run", "may be missing")
}

// TestALostIndexOfAResult: a transaction was open at the end of the segment before, and compaction has removed its
// records and its marker. It must not be open behind the new index.
func TestALostIndexOfAResult(t *testing.T) {
	c := startCompactedCluster(t, testcluster.Set("log.segment.bytes", "1048576"))
	c.set("segment.bytes", "1048576")
	large := strings.Repeat("x", 600_000)
	c.set("compression.type", "uncompressed")
	c.begin("changed=1")
	c.put(c.client, "first="+large+" second="+large)
	c.end(kgo.TryCommit)
	c.put(c.client, "changed=2")
	c.compact()
	c.ExpireTombstones(t)

	rows := c.live()
	bucket, err := buckets.Open(t.Context(), c.BucketURL())
	c.must(nil, err)
	if open, err := tiering.CutAt(t.Context(), bucket, &rows[0]); len(rows) != 2 || len(open) != 1 {
		t.Fatalf("open: %v, %v, behind the first of %+v", open, err, rows)
	}
	c.remove(tiering.IdxKey(&rows[1]))
	c.run(false, "tier verify --max-rate 0")
	c.await("index", func(now []metadata.RemoteSegment) bool { return now[1].ID != rows[1].ID }, "repair-remote")
	repaired := c.live()[1]
	if open, err := tiering.CutAt(t.Context(), bucket, &repaired); len(open) > 0 || err != nil {
		t.Errorf("open: %v, %v", open, err)
	}
	if repaired.CompactedTo != rows[1].CompactedTo {
		t.Errorf("%+v has become %+v", rows[1], repaired)
	}
}

// TestARestoreKeepsCommitsThatCompactionHasReliedOn: the other partition of the transaction has shipped nothing. An
// abort would leave the key without any value.
func TestARestoreKeepsCommitsThatCompactionHasReliedOn(t *testing.T) {
	c := startCompactedCluster(t, testcluster.Brokers(2))
	c.create("debits", 2, "cleanup.policy", "delete")
	c.put(c.client, "changed=1")
	c.write(c.client, "debits", 0)
	c.upload()
	c.RunJobs(t, "tail", "backup")
	c.begin("changed=2")
	c.write(c.producer, "debits", 1)
	c.end(kgo.TryCommit)
	c.compact()

	c.restoreFrom("", false, "debits-0")
	c.wantState("changed=2")
}

// TestACloneCopiesCompactedPartitions: the source compacts and deletes the segments that the clone began with.
func TestACloneCopiesCompactedPartitions(t *testing.T) {
	source := startCompactedCluster(t)
	source.put(source.client, "kept=1 deleted=1")
	source.upload()
	source.RunJobs(t, "backup")
	shared := source.live()[0]

	clone := &compactedCluster{pipeline: pipeline{t: t, Cluster: testcluster.New(t, inprocess.Run(),
		testcluster.Brokers(1), testcluster.ManualJobs(), testcluster.Stopped(),
		testcluster.Set(buckets.SourceSetting, source.BucketURL()))}}
	clone.run(true, "restore --clone")
	clone.StartAll(t)
	clone.client = clone.newClient()
	clone.await("copy", func(rows []metadata.RemoteSegment) bool { return rows[0].ID != shared.ID }, "repair-remote")

	source.put(source.client, "deleted")
	source.compact()
	source.ExpireTombstones(t)
	if _, err := os.Stat(filepath.Join(source.BucketDir(), tiering.LogKey(&shared))); err == nil {
		t.Fatal("the source still has the segment")
	}
	clone.wantState("deleted=1 kept=1")
}
