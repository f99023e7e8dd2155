package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// loseThreeSegments loses a cluster whose records are in segments and in tail objects. The newest backup knows the
// segments, or none of them.
func loseThreeSegments(t *testing.T, isBackedUp bool) *tieredCluster {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments, "varve.upload.max.age.ms=3600000")
	moment := backedUpMoment(t, c.brokers[0])
	for i := range 4 {
		c.fill(large, i, i+1)
		c.awaitTail(int64(i + 1))
	}
	c.awaitBucket(3)
	if isBackedUp {
		moment = time.Now()
	}
	c.lose()
	c.removeBackupsAfter(moment)
	return c
}

func TestATailFillsAnyMissingSegment(t *testing.T) {
	t.Parallel()
	for name, isBackedUp := range map[string]bool{"that the backup knows": true, "from after the backup": false} {
		t.Run(name, func(t *testing.T) {
			c := loseThreeSegments(t, isBackedUp)
			c.takeAway(0, ".log")
			c.takeAway(1, "")

			mustSay(t, "0 1 2 3", words(`topic consume flights -o :end -f`, "%o ", "--bucket", "file://"+c.bucket)...)
			database := testpg.URL(t)
			if said, err := c.tryRestore(database, "--disks-lost"); err != nil {
				t.Fatalf("%v\n%s", err, said)
			}
			c.startAnew(database)
			c.wantOffsets("flights", large, offsetsIn(0, 4))
			c.says("tier verify flights --max-rate 0", " 0 problems")
		})
	}
}

func TestARestoreWaitsForASegmentThatConsumersWouldPassOver(t *testing.T) {
	c := loseThreeSegments(t, false)
	check(t, os.RemoveAll(filepath.Join(c.bucket, "tail")))
	putBack := c.takeAway(1, "")

	database := testpg.URL(t)
	const key = "/0/00000000000000000001-*"
	c.wantRefusal(database, []string{"--dry-run"}, "removes offsets 1 to 1 of flights-0", key, "--allow-loss")
	c.wantRefusal(database, nil, "the restore is not complete", key)

	putBack()
	if said, err := c.tryRestore(database, "--disks-lost"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)
	c.wantOffsets("flights", large, offsetsIn(0, 3))
}

func TestADryRunNamesMissingSegments(t *testing.T) {
	c := loseThreeSegments(t, true)
	check(t, os.RemoveAll(filepath.Join(c.bucket, "tail")))
	key := filepath.Base(c.objects(".log")[1])
	c.takeAway(1, "")

	mustSay(t, key, words("restore --wait=0 --disks-lost --dry-run --url", testpg.URL(t),
		"--bucket", "file://"+c.bucket)...)
	c.wantRefusal(testpg.URL(t), nil, "Consumers wait", key)
}

// A copy that gets no deletions keeps tail objects that the erasure has replaced.
func TestATailDoesNotFillWhatAnErasureHasWritten(t *testing.T) {
	t.Parallel()
	for name, later := range map[string][]string{"the last segment": nil, "an earlier one": {"c"}} {
		t.Run(name, func(t *testing.T) {
			testenv.CI(t)
			t.Parallel()
			c := startTiered(t, fastTails, fastBackups)
			c.create()
			c.produce(c.client, "a", forgotten, "b")
			c.awaitTail(3)
			stale := t.TempDir()
			check(t, os.CopyFS(stale, os.DirFS(filepath.Join(c.bucket, "tail"))))

			c.set("flights", fastUploads)
			awaitTiered(t, c.client, 3)
			c.expect(true, "erase flights --key "+forgotten)
			c.produce(c.client, later...)
			c.awaitBucket(int64(3 + len(later)))
			c.loseWithoutTails()
			check(t, os.CopyFS(filepath.Join(c.bucket, "tail"), os.DirFS(stale)))
			c.takeAway(0, "")

			c.wantRefusal(testpg.URL(t), nil, "offsets 0 to 2 are not in the bucket")
		})
	}
}

func TestARestoreNamesAnErasureThatItsBackupLacks(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(fastUploads)
	c.produce(c.client, "a", forgotten)
	awaitTiered(t, c.client, 2)
	moment := backedUpMoment(t, c.brokers[0])
	c.expect(true, "erase flights --key "+forgotten)
	c.lose()
	c.restoreSaying(moment, true, `an erasure has rewritten segments of "flights" after that`)
}

func TestTheInputsOfAMergeTakeThePlaceOfItsResult(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	built := testcluster.New(t, inprocess.Run(), testcluster.ManualJobs(),
		testcluster.Settings(keepRecords, "varve.upload.max.age.ms=1", "remote.log.manager.task.interval.ms=1"))
	m := newManualCluster(t, built)
	mustSay(t, "flights", "topic", "create", "flights", "--brokers", built.Address(1))
	const segments = 9 // enough for a merge, wherever midnight falls
	for i := range segments {
		m.produce("flights", "key", fmt.Sprint(i))
		m.await(fmt.Sprintf(`SELECT count(*) > 0 FROM remote_segment WHERE state = 1 AND end_offset > %d`, i),
			func() { m.work("upload") })
	}

	built.StopAll(t) // a leader remembers the age of its segments
	m.sql.Exec(t, `UPDATE remote_segment SET changed_at = changed_at - interval '2 days'`)
	built.StartAll(t)
	m.await(`SELECT count(*) > 0 FROM remote_segment WHERE reason LIKE 'merged%'`, func() { m.work("upload", "merge") })
	eventually(t, func() error { return built.Broker(1).Jobs.RunOnce("backup") })
	built.StopAll(t)

	c := newTiered(t, testpg.URL(t), keepRecords)
	c.bucket = built.BucketDir()
	check(t, os.RemoveAll(filepath.Join(c.bucket, "tail")))
	for _, path := range c.objects("") {
		s, _, _ := tiering.ParseKey(strings.TrimPrefix(path, c.bucket+"/"))
		if s.EndOffset-s.BaseOffset > 1 {
			check(t, os.Remove(path))
		}
	}

	mustSay(t, "0 1 2 3 4 5 6 7 8", words("topic consume flights -o :end -f", "%v ", "--bucket", "file://"+c.bucket)...)
	if said, err := c.tryRestore(c.url, "--disks-lost"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	c.addBroker()
	c.wantOffsets("flights", func(i int) string { return fmt.Sprint(i) }, offsetsIn(0, segments))
}
