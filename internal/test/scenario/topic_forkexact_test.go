package scenario

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/admin/fork"
	"varve/internal/config"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
)

// An eagerLog is a cluster whose topic flights is compacted in the bucket as soon as it has records.
type eagerLog struct {
	*tieredCluster
	began time.Time // second 0
}

func startEagerLog(t *testing.T, settings ...string) eagerLog {
	t.Helper()
	testenv.CI(t)
	t.Parallel()
	c := eagerLog{startTiered(t, fastRetention), time.Now().Add(-time.Hour).Truncate(time.Second)}
	c.create(append(settings, "min.cleanable.dirty.ratio=0", fastUploads)...)
	return c
}

func (c eagerLog) second(n int) time.Time { return c.began.Add(time.Duration(n) * time.Second) }

// at returns the flag for a second.
func (c eagerLog) at(second int) string {
	return " --at " + c.second(second).UTC().Format(time.RFC3339)
}

// putAt is put with the timestamps of a second.
func (c eagerLog) putAt(second int, topic string, records ...string) {
	c.t.Helper()
	for _, text := range records {
		key, value, _ := strings.Cut(text, "=")
		record := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: c.second(second)}
		if value != "" {
			record.Value = []byte(value)
		}
		c.write(c.client, record)
	}
}

// awaitClean waits until a pass has finished that reaches an offset.
func (c eagerLog) awaitClean(topic string, end int) {
	c.t.Helper()
	c.awaitCount(1, fmt.Sprintf(`SELECT count(*) FROM compaction JOIN topic USING (topic_id)
		WHERE name = '%s' AND clean_offset >= %d`, topic, end))
}

// wantKeys fails the test unless a replay of a topic leaves these keys and values.
func (c eagerLog) wantKeys(topic, want string) {
	c.t.Helper()
	records, _ := c.readAll(topic)
	state := map[string]string{}
	for _, r := range records {
		state[string(r.Key)] = fmt.Sprintf("%s=%s", r.Key, r.Value)
		if r.Value == nil {
			delete(state, string(r.Key))
		}
	}
	if got := strings.Join(slices.Sorted(maps.Values(state)), " "); got != want {
		c.t.Errorf("topic %s has %q, want %q", topic, got, want)
	}
}

// wantCompactedTo fails the test unless that is the compacted offset of a topic, and the greatest CompactedTo.
func (c eagerLog) wantCompactedTo(topic string, offset int) {
	c.t.Helper()
	from := fmt.Sprintf(` JOIN topic USING (topic_id) WHERE name = '%s'`, topic)
	check(c.t, c.checkCount(offset, `SELECT coalesce(compacted_offset, 0) FROM partition`+from))
	check(c.t, c.checkCount(offset, `SELECT coalesce(max(compacted_to), 0) FROM remote_segment`+from))
}

// TestAForkUndoesOverwrites: a faulty job overwrites all keys, and compaction removes the good values.
func TestAForkUndoesOverwrites(t *testing.T) {
	c := startEagerLog(t, "cleanup.policy=compact")
	c.putAt(0, "flights", "a=1", "b=1", forgotten+"=1")
	c.putAt(10, "flights", forgotten+"=")
	c.awaitClean("flights", 4)
	c.putAt(20, "flights", "a=bad", "b=", "c=bad")
	c.awaitClean("flights", 7)

	// READ alone does not bring removed values back.
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file://" + c.bucket})
	check(t, err)
	service := &admin.Service{Config: cfg, Store: testfault.OpenCluster(t, c.url, nil).Store}
	_, err = service.Fork(t.Context(), withoutDelete{}, fork.Request{Topic: "flights", As: "no", At: new(c.second(15))},
		nil)
	if !errors.Is(err, errNoDelete) {
		t.Errorf("a reader gets: %v", err)
	}

	if said := c.says("topic fork flights good" + c.at(15)); strings.Contains(said, "may be missing") {
		t.Errorf("the fork is exact, but the command says:\n%s", said)
	}
	check(t, c.checkCount(0, `SELECT count(*) FROM remote_segment AS o WHERE state = 2
		AND claimed_until <> 'infinity' AND EXISTS (SELECT FROM remote_segment WHERE shares = o.segment_id)`))
	c.wantKeys("good", "a=1 b=1") // it writes offset 4

	// The fork has replaced segments that it shares.
	c.putAt(30, "good", "a=worse", "b=worse")
	c.awaitClean("good", 7)
	c.says("topic fork good better --offset 0:6")
	c.wantKeys("better", "a=worse b=1")

	c.set("flights", "cleanup.policy=delete")
	c.says("topic fork flights first" + c.at(5))
	c.wantAll("first", "0:a=1 1:b=1 2:"+forgotten+"=1")
	c.says("topic fork flights whole --offset 0:7")
	c.wantAll("whole", "0:a=1 1:b=1 2:"+forgotten+"=1 3:"+forgotten+"= 4:a=bad 5:b= 6:c=bad")
	c.says("topic fork flights all")
	c.wantCompactedTo("all", 0)
	c.wantAll("all", "0:a=1 1:b=1 2:"+forgotten+"=1 3:"+forgotten+"= 4:a=bad 5:b= 6:c=bad")

	// The object with the key stays for a fork, but no new one gets it.
	c.expect(false, "erase flights --key "+forgotten, "stay for topic")
	c.refuses("topic fork flights again"+c.at(5), "The earliest exact fork")
}

// TestAForkInATransactionThatWasCompacted: the transaction counts as aborted, and the values before it are back.
func TestAForkInATransactionThatWasCompacted(t *testing.T) {
	c := startEagerLog(t, "cleanup.policy=compact")
	writer := c.newClient(kgo.TransactionalID("writer"))
	c.transact(writer, kgo.TryCommit, 2, "a=1", "b=1")
	c.transact(writer, kgo.TryAbort, 4, "a=aborted")
	c.transact(writer, kgo.TryCommit, 7, "a=2", "b=2")
	c.awaitClean("flights", 8)

	c.says("topic fork flights check --offset 0:6")
	c.wantKeys("check", "a=1 b=1")
	c.says("tier verify check --max-rate 0")
}

// TestAnInexactForkIsRefused: the inputs are deleted, and with them the value from before the tombstone.
func TestAnInexactForkIsRefused(t *testing.T) {
	c := startEagerLog(t, "cleanup.policy=compact", "delete.retention.ms=0")
	c.putAt(0, "flights", "gone=1", "a=1")
	c.putAt(10, "flights", "gone=")
	eventually(t, func() error {
		c.built.ExpireTombstones(t)
		return c.checkCount(1, `SELECT count(*) FROM compaction WHERE clean_offset = 3 AND NOT has_tombstones
			AND NOT EXISTS (SELECT FROM remote_segment WHERE state = 2)`)
	})

	c.refuses("topic fork flights check --offset 0:2 --dry-run", "--offset 0:3", "--allow-gaps")
	said := c.refuses("topic fork flights check"+c.at(5), `--at \S+\.001Z`)
	c.set("flights", "cleanup.policy=delete")
	c.says("topic fork flights earliest " + regexp.MustCompile(`--at \S+Z`).FindString(said))
	c.wantAll("earliest", "1:a=1 2:gone=")

	c.says("topic fork flights check --offset 0:2 --allow-gaps", keysMayBeMissing)
	c.wantCompactedTo("check", 2)
	if end := c.wantAll("check", "1:a=1"); end != 2 {
		t.Errorf("the fork goes on at offset %d", end)
	}
}

// TestRemovedRecordsThatWereCompacted: they lack a value in favour of one that stays in the topic.
func TestRemovedRecordsThatWereCompacted(t *testing.T) {
	c := startEagerLog(t, "cleanup.policy=compact,delete", smallSegments)
	c.putAt(0, "flights", "a=0", "b="+large(1), "a="+large(2))
	c.awaitClean("flights", 3)
	c.deleteRecords(2)

	c.says("topic restore flights --records --as back", keysMayBeMissing)
	c.wantCompactedTo("back", 2)
	if end := c.wantAll("back", "1:b=1"); end != 2 {
		t.Errorf("the topic goes on at offset %d", end)
	}
}

// TestWhichSegmentsAreHeldForForks: none that would give a wrong state beside the live ones.
func TestWhichSegmentsAreHeldForForks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	prepare := func(topic string, replace func(*testing.T, string, int32)) testfault.Log {
		c.Create(t, topic, 1)
		c.Upload(t, topic, 0, 2)
		replace(t, topic, 0)
		return c.Lead(t, topic, 0)
	}
	wantHeld := func(l testfault.Log, want ...int64) {
		t.Helper()
		_, held, err := c.Store.LiveAndHeld(t.Context(), l.TopicPartition)
		check(t, err)
		if !slices.EqualFunc(held, want, func(s metadata.RemoteSegment, to int64) bool { return s.CompactedTo == to }) {
			t.Errorf("topic %s: %+v, want some that are compacted to %v", l.Topic, held, want)
		}
	}

	l := prepare("disowned", c.Merge)
	wantHeld(l, 0, 0)
	check(t, c.Store.DisownSegments(t.Context(), l.TopicPartition, 1, l.Epoch, []uuid.UUID{l.Segments[0].ID}, ""))
	wantHeld(l)

	l = prepare("old", c.Merge)
	c.SQL.Exec(t, `INSERT INTO compaction (topic_id, partition, horizon_at) VALUES ($1, 0, now())`, l.TopicID)
	wantHeld(l)

	l = prepare("copy", c.NewCopy)
	result := c.BeginUpload(t, l, 0, 10)
	result.CompactedTo = 20
	check(t, c.Store.CommitCompaction(t.Context(), metadata.SegmentEdit{Partition: l.TopicPartition,
		Fence: metadata.Fence{Leader: 1, Epoch: l.Epoch}, Cause: metadata.CauseCompaction, Hold: time.Hour,
		Remove: []uuid.UUID{l.Segments[0].ID}, Add: []metadata.RemoteSegment{result}}))
	wantHeld(l, 20)
}
