package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const (
	smallestDisk = "varve.log.dir.max.bytes=67108864"
	// beyondTheDisk is how many values of large are more than smallestDisk.
	beyondTheDisk = 110
)

// putKey writes a value of key number i to topic flights. An empty one is a tombstone.
func (c *tieredCluster) putKey(i int, value string) *kgo.Record {
	c.t.Helper()
	r := kgo.KeyStringRecord(strconv.Itoa(i), value)
	if value == "" {
		r.Value = nil
	}
	c.write(c.client, r)
	return r
}

// awaitLeft waits until consumers get exactly these records of topic flights. It writes nothing.
func (c *tieredCluster) awaitLeft(want []*kgo.Record) {
	c.t.Helper()
	last := want[len(want)-1].Offset
	eventually(c.t, func() error {
		got := c.readUntil("flights", func(r *kgo.Record) bool { return r.Offset >= last })
		if listRecords(got) != listRecords(want) {
			return fmt.Errorf("the topic has %s, want %s", listRecords(got), listRecords(want))
		}
		return nil
	})
}

func TestACompactedTopicOutgrowsTheDisk(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, smallestDisk)
	c.create("cleanup.policy=compact")
	_, err := c.admin.CreateTopic(t.Context(), 1, 1, nil, "plain")
	check(t, err)

	var want []*kgo.Record
	for i := range beyondTheDisk {
		want = append(want, c.putKey(i, large(i)))
	}
	c.write(c.client, &kgo.Record{Topic: "plain", Value: []byte(large(0))})
	c.awaitLeft(want)
	c.awaitVerdict("cluster health", 0)
}

// The history of a topic is larger than the disk when its policy changes.
func TestHistoryBeyondTheDiskIsCompacted(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const keys = 10
	c := startTiered(t, smallestDisk)
	c.create()
	last := map[int]*kgo.Record{}
	for i := range beyondTheDisk {
		last[i%keys] = c.putKey(i%keys, large(i))
	}
	awaitOffset(t, c.client, earliestLocal, 1)

	c.set("flights", "cleanup.policy=compact", "max.compaction.lag.ms=100")
	for key := range keys / 2 {
		last[key] = c.putKey(key, "")
	}
	c.awaitCount(1, fmt.Sprintf(`SELECT count(*) FROM partition WHERE compacted_offset = %d`, beyondTheDisk+keys/2))
	c.awaitLeft(slices.SortedFunc(maps.Values(last), func(a, b *kgo.Record) int { return int(a.Offset - b.Offset) }))
}

// No broker lives for as long as max.compaction.lag.ms, or for as long as replaced objects stay.
func TestRestartsDoNotKeepDeletedValues(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const day = 24 * time.Hour
	c := newTiered(t, testpg.URL(t), "log.segment.delete.delay.ms=0")
	c.options = append(c.options, testcluster.ManualJobs())
	c.addBroker()
	c.create("cleanup.policy=compact", "varve.upload.max.age.ms=1",
		fmt.Sprint("max.compaction.lag.ms=", 2*day.Milliseconds()))
	restart := func() {
		c.brokers[0].Stop(t)
		c.start(0)
		awaitOffset(t, c.client, latest, 0)
	}
	compactUntil := func(query string) {
		t.Helper()
		eventually(t, func() error {
			c.built.Compact(t)
			return c.checkCount(1, query)
		})
	}

	written := time.Now().Add(-3 * day / 2)
	c.write(c.client, &kgo.Record{Key: []byte("deleted"), Value: []byte(forgotten), Timestamp: written},
		&kgo.Record{Key: []byte("kept"), Value: []byte(third(0)), Timestamp: written})
	compactUntil(`SELECT count(*) FROM compaction WHERE clean_offset = 2`)

	// The tombstone is too small a part of the log for a pass.
	c.write(c.client, &kgo.Record{Key: []byte("deleted"), Timestamp: written})
	compactUntil(`SELECT count(*) FROM remote_segment WHERE state = 1 AND end_offset = 3`)
	check(t, c.checkCount(0, `SELECT count(*) FROM remote_segment WHERE state = 2`))

	c.set("flights", fmt.Sprint("max.compaction.lag.ms=", day.Milliseconds()))
	restart()
	compactUntil(`SELECT count(*) FROM compaction WHERE clean_offset = 3`)
	inSegments := func() []string {
		c.built.RunJobs(t, "sweep", "trim")
		return slices.DeleteFunc(c.holders(), func(path string) bool {
			return !strings.HasPrefix(path, c.bucket) || !strings.HasSuffix(path, ".log")
		})
	}
	if len(inSegments()) == 0 {
		t.Fatal("the replaced segment is not held")
	}

	c.sql.Exec(t, `UPDATE remote_segment SET changed_at = changed_at - interval '25 hours',
		claimed_until = claimed_until - interval '25 hours' WHERE state = 2`)
	restart()
	eventually(t, func() error {
		if paths := inSegments(); len(paths) > 0 {
			return fmt.Errorf("%q have the value", paths)
		}
		return nil
	})
}

// The test suites of clients write a little to such topics, and wait for some seconds. No periodic upload is needed
// for that, nor a later record.
func TestAnEagerTopicIsCompactedAtOnce(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const rareTasks = "remote.log.manager.task.interval.ms=3600000"
	for name, tc := range map[string]struct {
		brokers []string
		sealing string
	}{
		"with defaults": {nil, "max.compaction.lag.ms=100"},
		"by its lag":    {[]string{rareTasks}, "max.compaction.lag.ms=100"},
		"by its size":   {[]string{rareTasks}, smallSegments},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newTiered(t, testpg.URL(t))
			c.options = append(c.options, testcluster.DefaultIntervals())
			c.addBroker(tc.brokers...)
			c.create("cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", tc.sealing)

			for key := range 3 {
				c.putKey(key, "old")
			}
			c.awaitLeft([]*kgo.Record{c.putKey(0, ""), c.putKey(1, "new"), c.putKey(2, large(2)),
				c.putKey(3, large(3))})
		})
	}
}
