//go:build e2e

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

const changelog = "changelog"

// TestACompactedLogIsHandedOver: a release has compacted a topic on its disks. The new build opens it, and gives it
// back. At the new level all brokers crash during the handover. Then the topic is compacted in the bucket, and restored
// with a backup from before all that.
func TestACompactedLogIsHandedOver(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseBelow(t, feature.BucketCompaction, func(t *testing.T, r release) {
		if r.level < feature.Takeover { // CI takes the last release that compacts on its disks
			testenv.All(t)
		}
		d := deploy(t, r)
		d.create(changelog, fastUploads, compact, "min.cleanable.dirty.ratio=0", "segment.ms=1",
			"delete.retention.ms=0")
		d.compactOnDisks("released")

		built := testcluster.Binary(t)
		mustRun(t, built, "migrate", "up", "--url", d.db.owner)
		programs := []string{built}
		if testenv.IsAll() {
			programs = append(programs, r.program(t), built)
		}
		for i, program := range programs {
			d.program = program
			d.replaceBrokers(program, []int{1, 2, 3})
			d.compactOnDisks(fmt.Sprint("after replacement ", i+1))
		}
		var backups []string
		if r.level > feature.Initial { // its brokers have no short interval
			backups = d.awaitBackup()
		}

		d.crashInHandover()
		d.check("after the crash")
		d.compactInBucket()
		d.check("compacted in the bucket")

		if backups != nil {
			d.restoreFrom(backups)
			d.check("restored")
		}
	})
}

// compactOnDisks writes until every broker's cleaner has removed records since its start.
func (d *deployment) compactOnDisks(when string) {
	d.t.Helper()
	testcluster.Eventually(d.t, wait, func() error {
		d.fill(changelog)
		d.awaitUploads()
		for i, b := range d.Brokers() {
			if b.Metric(d.t, "varve_replica_cleaner_removed_records_total") == 0 {
				return fmt.Errorf("broker %d has compacted nothing", i+1)
			}
		}
		return nil
	})
	d.check(when)
}

// crashInHandover raises the level, and kills all brokers when the leader has uploaded the new segments. Making them
// live raises the compacted offset, for which it waits.
func (d *deployment) crashInHandover() {
	d.t.Helper()
	holder := testpg.Connect(d.t, d.db.owner)
	holder.Exec(d.t, `BEGIN; SELECT FROM partition JOIN topic USING (topic_id) WHERE name = '`+changelog+`'
		FOR SHARE OF partition`)
	d.raise()
	testcluster.Eventually(d.t, wait, func() error {
		if !testpg.Value[bool](d.t, d.sql, `SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)
			AND EXISTS (SELECT FROM remote_segment WHERE state = 0)`) {
			return errors.New("the handover has not begun")
		}
		return nil
	})
	d.KillAll(d.t)
	holder.Exec(d.t, `ROLLBACK`)

	d.StartAll(d.t)
	d.awaitHealth(d.program)
	d.connect()
}

// compactInBucket overwrites and deletes keys of the old log, and waits until consumers get one value for each
// live key, and nothing else.
func (d *deployment) compactInBucket() {
	d.t.Helper()
	client := d.newClient()
	defer client.Close()
	d.fill(changelog)
	d.send(client, changelog, false, &kgo.Record{Key: []byte("released")})
	d.send(client, changelog, false, kgo.KeyStringRecord("last", "handed over")) // the last batch keeps tombstones
	d.awaitUploads()
	d.awaitNone(`SELECT count(*) FROM remote_segment WHERE state = 1 AND reason = $1`, metadata.CopyOfCompacted)

	t, live := d.topics[changelog], state{}
	for _, r := range t.records {
		if !r.aborted {
			t.note(live, changelog, r.Record)
		}
	}
	testcluster.Eventually(d.t, wait, func() error {
		// Tombstones also wait for the uploads that the crash has interrupted.
		d.sql.Exec(d.t, `UPDATE remote_segment SET state = 2, reason = 'upload given up'
			WHERE state = 0 AND created_at < (SELECT min(changed_at) FROM remote_segment WHERE state = 1)`)
		d.skipGrace()
		if n := d.countRecords(changelog); n != len(live) {
			return fmt.Errorf("consumers get %d records for %d keys", n, len(live))
		}
		return nil
	})
}

// countRecords counts the aborted ones, too. The topic's last record has to stay.
func (d *deployment) countRecords(name string) (n int) {
	d.t.Helper()
	client := d.newClient(kgo.ConsumeTopics(name))
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), wait)
	defer cancel()
	for next := int64(0); next < d.topics[name].end(); {
		fetches := client.PollFetches(ctx)
		d.must(fetches.Err())
		for r := range fetches.RecordsAll() {
			next = r.Offset + 1
			n++
		}
	}
	return n
}
