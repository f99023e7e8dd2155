package scenario

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// upload writes a record for each key, and waits until the bucket ends at offset end.
func (c *tieredCluster) upload(end int64, keys ...string) {
	c.t.Helper()
	c.produce(c.client, keys...)
	awaitTiered(c.t, c.client, end)
}

// TestATrialLeavesNoRecordsInALaterRestore: a trial has written more records than production does
// when it has the bucket back. A restore has those of production, and names the others.
func TestATrialLeavesNoRecordsInALaterRestore(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(fastUploads)
	c.upload(1, "first")
	awaitBackup(t, c.brokers[0])
	owner := c.owner()

	database := testpg.EmptyURL(t)
	if said, err := c.tryRestore(database, "--take-over", "--disks-lost"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	trial := newTiered(t, database, fastBackups)
	trial.bucket = c.bucket
	trial.addBroker().upload(4, "test", "test", "test")
	awaitBackup(t, trial.brokers[0])
	trial.lose()

	check(t, os.WriteFile(filepath.Join(c.bucket, tiering.OwnerKey), []byte(owner), 0o600))
	c.upload(2, "real")
	awaitBackup(t, c.brokers[0])
	c.says("restore --drill")

	said := c.restore(testpg.EmptyURL(t))
	named := regexp.MustCompile(`flights-0: offsets 1 to 3 were uploaded, and are left alone: .* given back`)
	if !named.MatchString(said) {
		t.Errorf("the command says\n%s", said)
	}
	c.wantAll("flights", "0:first=about first 1:real=about real")
}

// TestARestoredClusterIsLostBeforeItsFirstBackup: the next restore begins with the same backup, and
// has the records of both clusters.
func TestARestoredClusterIsLostBeforeItsFirstBackup(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(fastUploads)
	c.upload(1, "first")
	awaitBackup(t, c.brokers[0])

	c.settings = []string{without("varve.backup.interval.ms", "the first backup would be written at once")}
	c.restore(testpg.EmptyURL(t))
	c.upload(2, "second")
	c.restore(testpg.EmptyURL(t))
	c.upload(3, "third")
	c.restore(testpg.EmptyURL(t))
	c.wantAll("flights", "0:first=about first 1:second=about second 2:third=about third")
}

// TestErasedKeysStayErasedBesideAFork: two keys were erased after the backup, one after the other.
// The object in between is deleted, and a fork holds the first one.
func TestErasedKeysStayErasedBesideAFork(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(fastUploads)
	c.upload(3, forgotten, "grace", "kept")
	c.says("topic fork flights fork")
	moment := backedUpMoment(t, c.brokers[0])
	c.expect(false, "erase flights --key "+forgotten)
	c.expect(false, "erase flights --key grace")

	c.restore(testpg.EmptyURL(t), "--until", moment.Format(time.RFC3339Nano))
	c.wantAll("flights", "2:kept=about kept")
	c.expectRecords("fork", "0:"+forgotten, "1:grace", "2:kept")
}

// TestAnErasureEndsAfterARestoreOfReplacedCopies: a compacted topic has got new segments after the
// backup. Brokers delete the old ones, of which that knows nothing.
func TestAnErasureEndsAfterARestoreOfReplacedCopies(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	atBothLevels(t, testErasureEndsAfterARestoreOfReplacedSegments)
}

func testErasureEndsAfterARestoreOfReplacedSegments(t *testing.T, level ...string) {
	c := startTiered(t, append(level, fastTails, fastBackups, fastCleaner)...)
	c.create(smallSegments, fastUploads, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0")
	moment := backedUpMoment(t, c.brokers[0])
	end := int64(0)
	eventually(t, func() error {
		end += 2
		c.upload(end, forgotten, "kept")
		return c.checkCount(1, `SELECT least(1, count(*)) FROM remote_segment WHERE state = 2`)
	})

	c.lose()
	c.removeUnfinishedUploads()
	database := testpg.EmptyURL(t)
	if said, err := c.tryRestore(database, "--until", moment.Format(time.RFC3339Nano), "--disks-lost"); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)

	c.expect(true, "erase flights --key "+forgotten)
	if holders := c.holders(); len(holders) > 0 {
		t.Errorf("these have the key: %q", holders)
	}
}

// removeUnfinishedUploads deletes the objects of uploads that the end of the brokers has interrupted. An older backup
// does not know them, and an erasure leaves unknown objects to the operator.
func (c *tieredCluster) removeUnfinishedUploads() {
	c.t.Helper()
	intents := testpg.Select[struct{ ID string }](c.t, c.sql,
		`SELECT segment_id::text FROM remote_segment WHERE state = 0`)
	for _, intent := range intents {
		objects, err := filepath.Glob(filepath.Join(c.bucket, "*", "*", "*", "*-"+intent.ID+".*"))
		check(c.t, err)
		for _, object := range objects {
			check(c.t, os.Remove(object))
		}
	}
}
