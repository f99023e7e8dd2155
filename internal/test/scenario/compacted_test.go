package scenario

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestACompactedTopicSurvivesAllDisks: keys are written several times, compacted, and written
// again. Then Postgres and all disks are lost. From the bucket a consumer reads the last values,
// and none that was deleted. varve tier verify finds nothing wrong. A copy comes back to the new disk.
func TestACompactedTopicSurvivesAllDisks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	atBothLevels(t, testCompactedTopicSurvivesAllDisks)
}

func testCompactedTopicSurvivesAllDisks(t *testing.T, level ...string) {
	isCopied := len(level) > 0
	c := startKillable(t, append(level, fastCleaner)...)
	c.create(smallSegments, fastUploads, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0",
		"delete.retention.ms=0")

	want := map[string]string{}
	end := int64(0)
	write := func(key, value string) {
		r := &kgo.Record{Key: []byte(key), Value: []byte(value)}
		want[key] = value
		if value == "" {
			r.Value = nil
			delete(want, key)
		}
		c.write(c.client, r)
		end++
	}
	for round := range 4 {
		for i := range 5 {
			write(fmt.Sprint("key ", i), large(10*round+i))
		}
		write(fmt.Sprint("key ", round), "")
		awaitTiered(t, c.client, end)
	}
	if isCopied {
		c.brokers[0].Await(t, "the bucket has a new copy of a compacted log")
	} else {
		c.awaitMetric("varve_tier_compaction_removed_records_total", isPositive)
	}
	awaitBackup(t, c.brokers[0])

	c.lose()
	fresh := testpg.URL(t)
	if said, err := c.tryRestore(fresh, "--disks-lost"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	c.says("tier verify flights --max-rate 0 --url "+fresh, "verified [1-9]")
	c.startAnew(fresh)

	wantValues := func(from string) {
		t.Helper()
		records, next := c.readAll("flights")
		got := map[string]string{}
		for _, r := range records {
			if got[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(got, string(r.Key))
			}
		}
		if !maps.Equal(got, want) || next < end {
			t.Errorf("from the %s: %s; the log goes on at %d, and had come to %d", from, listRecords(records),
				next, end)
		}
	}
	wantValues("bucket")
	if isCopied {
		c.brokers[0].Await(t, "a compacted log is whole again")
		wantValues("disk")
	}
}
