//go:build e2e

package upgrade

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestHistoryInPlace gives the new build the disks, the database and the bucket of a release. The
// brokers keep their role in Postgres, and nobody grants it anything more.
func TestHistoryInPlace(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachRelease(t, func(t *testing.T, r release) {
		d := deploy(t, r)
		if testenv.IsAll() {
			d.writeHistory("early", "late")
		} else {
			d.writeHistory("late")
		}
		if r.level > feature.Initial { // it writes no backups
			d.checkBucketAlone()
		}
		d.upgrade()

		d.checkLevelWaits(r, false)
		if testenv.IsAll() {
			d.useHistory("early")
		} else {
			d.check("upgraded")
		}

		d.raise()
		d.useHistory("late")
		d.judgeLogs()

		// Older releases are kept out by a constraint, which the brokers' role cannot add.
		if r.level >= feature.Enforced && r.level < feature.Newest {
			d.KillAll(t)
			d.checkRefused(r)
		}
	})
}

// TestHistoryFromTheBucket gives the new build only the bucket of a release, whose last backup
// lacks the latest uploads.
func TestHistoryFromTheBucket(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	eachRelease(t, func(t *testing.T, r release) {
		d := deploy(t, r)
		d.writeHistory("early")
		if r.level == feature.Initial { // it has left segments, but no backup
			d.upgrade()
			d.raise()
		}
		backups, receipts := d.awaitBackup(), d.receipts

		d.create("young", fastUploads)
		for _, name := range []string{"tiered", "compacted", "young"} {
			d.fill(name)
		}
		d.awaitUploads()
		erased := []string{"tiered", "compacted"}
		if r.level > feature.Initial {
			erased = append(erased, "source", "table") // their forks hold the old objects
		}
		d.erase("young", erased...)
		d.receipts = receipts // the backup has no later ones

		// Without commit records, nothing says where else a transactional id that the backup lacks has written.
		unknown := []string{"young-0"}
		if r.level < feature.Transactions {
			unknown = []string{"compacted-0", "tiered-0", "young-0"}
		}
		d.restoreFrom(backups, unknown...)
		d.useHistory("early")
		d.varve("restore", "accept")
		d.erase("late", "tiered") // ends only when the sweeper has run
		d.check("accepted")
	})
}

// writeHistory has the release store all that it can. What can be restored only once is there for
// each of the phases.
func (d *deployment) writeHistory(phases ...string) {
	d.t.Helper()
	d.create("tiered", fastUploads, "local.retention.bytes=1")
	d.create("compacted", fastUploads, compact, "min.cleanable.dirty.ratio=0")
	for range 2 {
		d.fill("tiered")
		d.fill("compacted")
		d.awaitUploads()
	}
	d.commit("tiered")
	d.commit("compacted")
	d.awaitBucketOnly("tiered")
	if d.level >= feature.Transactions {
		d.writeForks()
		for _, phase := range phases {
			d.writeDeleted("deleted-" + phase)
		}
		d.writeRemoved()
		d.erase("released", "tiered", "compacted")
		d.awaitBackup()
	}
	d.check("released")
}

func (d *deployment) writeForks() {
	d.t.Helper()
	d.create("source", fastUploads)
	d.create("table", fastUploads, compact)
	d.create("gone")
	for _, name := range []string{"gone", "source", "table"} {
		d.fill(name)
	}
	d.fork("source", "source-fork", 1) // inside a batch
	d.fork("table", "table-fork", 0)
	if d.level >= feature.Enforced { // what the fork inherits is also in tail objects, under the id of its source
		d.awaitTail("gone")
	}
	key, value, _ := strings.Cut(fastUploads, "=")
	altered, err := d.admin.AlterTopicConfigs(d.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, "gone")
	d.must(err)
	d.must(altered[0].Err)
	d.fork("gone", "gone-fork", 0)
	d.fill("source")
	d.fill("source-fork")

	d.delete("gone")
	delete(d.topics, "gone")
	d.sql.Exec(d.t, `UPDATE kept_topic SET ends_at = now() WHERE name = 'gone'`)
	d.awaitNone(`SELECT count(*) FROM remote_segment
		WHERE state = 1 AND topic_id NOT IN (SELECT topic_id FROM topic)`)
	d.awaitUploads()
}

// writeDeleted leaves a deleted topic whose last records are only on the disks.
func (d *deployment) writeDeleted(name string) {
	d.t.Helper()
	d.create(name, "segment.bytes=1048576")
	d.fill(name)
	d.roll(name)
	d.fill(name)
	d.commit(name)
	d.delete(name)
}

// writeRemoved leaves a topic whose first records can be restored.
func (d *deployment) writeRemoved() {
	d.t.Helper()
	d.create("trimmed", fastUploads)
	d.fill("trimmed")
	d.awaitUploads()
	n := len(d.topics["trimmed"].records)
	d.fill("trimmed")
	d.awaitUploads()
	d.removed = d.trim("trimmed", n)
}

// useHistory has the new build read all that was stored, restore what can be, write on, and erase.
func (d *deployment) useHistory(phase string) {
	d.t.Helper()
	d.check(phase + ", at first")
	for _, r := range d.receipts {
		d.checkReceipt(r)
	}

	changed := []string{"tiered", "compacted"}
	if d.release.level >= feature.Transactions {
		d.varve("topic", "restore", "deleted-"+phase)
		d.topics["deleted-"+phase].deleted = false
		d.varve("topic", "restore", "trimmed", "--records", "--as", "removed-"+phase)
		d.topics["removed-"+phase] = &topic{records: slices.Clone(d.removed)}
		d.check(phase + ", restored")
		changed = append(changed, "deleted-"+phase, "gone-fork")
	}
	for _, name := range changed {
		d.fill(name)
	}
	if d.level >= feature.Transactions {
		d.erase(phase, changed...)
	}
	d.check(phase + ", at last")
}

// upgrade has the owner of the tables migrate them while the release runs, and replaces its brokers.
func (d *deployment) upgrade() {
	d.t.Helper()
	d.program = testcluster.Binary(d.t)
	mustRun(d.t, d.program, "migrate", "up", "--url", d.db.owner)
	d.fill("tiered")
	d.awaitUploads()
	if d.release.level == feature.Initial {
		for id := 1; id <= brokers; id++ {
			settings, err := os.ReadFile(d.config(id))
			d.must(err, os.WriteFile(d.config(id), append(settings, backupInterval+"=500\n"...), 0o600))
		}
	}
	d.replaceBrokers(d.program, []int{1})
	d.checkLevelWaits(d.release, true)
	d.replaceBrokers(d.program, []int{2, 3})
	d.awaitBackup()
}

func (d *deployment) raise() {
	d.t.Helper()
	d.raiseLevel(d.release)
	d.level = feature.Newest
}

// checkReceipt wants the receipt of an erasure to have the lines that it had at its end.
func (d *deployment) checkReceipt(r receipt) {
	d.t.Helper()
	now := d.varve("topic", "erase", r.topic, "--receipt", erasureID.FindString(r.text))
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	for line := range strings.Lines(r.text) {
		if !strings.Contains(squeeze(now), squeeze(line)) {
			d.t.Errorf("the receipt lacks %q:\n%s", line, now)
		}
	}
}
