package scenario

import (
	"strings"
	"testing"

	"varve/internal/config"
	"varve/internal/test/testbill"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// Each read of an object in Intelligent-Tiering has it billed as hot for another month.
func TestOldRecordsAreLeftUnread(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	store := startBilled(t, "s3")
	c := testcluster.New(t, inprocess.Run(), testcluster.ManualJobs(), testcluster.Set("varve.bucket.url", store.URL),
		testcluster.Settings(keepRecords, "varve.upload.max.age.ms=1", "remote.log.manager.task.interval.ms=1",
			"log.segment.delete.delay.ms=0", "varve.table.commit.interval.ms=100", "varve.console.local.enable=true"))
	m := newManualCluster(t, c)

	// Every job of the broker runs, however rare it is.
	runAll := func() {
		for range 3 {
			for _, name := range c.Broker(1).Jobs.Names() {
				m.work(name)
			}
		}
	}
	mustSay(t, "flights", words("topic create flights -c "+config.TableEnable+"=true -c local.retention.ms=1 -c "+
		smallSegments+" -c varve.tier.storage.class=INTELLIGENT_TIERING", "--brokers", c.Address(1))...)
	for i := range 3 {
		m.produce("flights", "key", incompressible(i))
	}
	m.await(`SELECT coalesce(max(end_offset), 0) = 3 FROM remote_segment WHERE state = 1`, runAll)
	m.await(`SELECT coalesce(sum(row_count), 0) = 3 FROM iceberg_object
		WHERE state = 2 AND partitions IS NOT NULL`, runAll)
	runAll()

	wantUnread := func(what string, f func()) {
		t.Helper()
		requests := store.During(f)
		for _, r := range requests {
			if r.Kind == testbill.Read && (isLogKey(r.Key) || strings.HasSuffix(r.Key, ".parquet")) {
				t.Errorf("%s reads %s %s", what, r.Key, r.Range)
			}
		}
		if len(requests) == 0 {
			t.Errorf("%s sends no request", what)
		}
	}

	wantUnread("an idle cluster", runAll)
	wantUnread("a restart", func() {
		c.StopAll(t)
		c.StartAll(t)
		runAll()
	})
	wantUnread("a drill", func() { mustSay(t, "", words("restore --drill", "--config", c.ConfigFile(1))...) })
	c.StopAll(t)

	wantUnread("a restore", func() {
		database := testpg.URL(t)
		said, err := allOutput(t, words("restore --wait=0 --disks-lost --url", database, "--bucket", store.URL)...)
		if err != nil {
			t.Fatalf("%v\n%s", err, said)
		}
		c = testcluster.New(t, inprocess.Run(), testcluster.ManualJobs(), testcluster.Database(database),
			testcluster.Set("varve.bucket.url", store.URL), testcluster.Settings(keepRecords))
		m = newManualCluster(t, c)
		m.awaitLeaders("flights")
		runAll()
	})
}
