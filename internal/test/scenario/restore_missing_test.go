package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/cli"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// exitMissing is the exit code of a restore from a bucket that lacks records.
const exitMissing = 3

// restoreWithLoss is restore from a bucket that lacks records.
func (c *tieredCluster) restoreWithLoss(flags ...string) string {
	c.t.Helper()
	c.lose()
	database := testpg.URL(c.t)
	said, err := c.tryRestore(database, append(flags, "--disks-lost", "--allow-loss")...)
	if cli.ExitCode(err) != exitMissing {
		c.t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)
	return said
}

// takeAway removes the objects of the segment that begins at offset, and returns what puts them back.
func (c *tieredCluster) takeAway(offset int, suffix string) (putBack func()) {
	c.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(c.bucket, "*", "*", "0", fmt.Sprintf("%020d-*%s", offset, suffix)))
	if len(paths) == 0 {
		c.t.Fatalf("no segment begins at offset %d", offset)
	}
	away := c.t.TempDir()
	for _, path := range paths {
		check(c.t, os.Rename(path, filepath.Join(away, filepath.Base(path))))
	}
	return func() {
		for _, path := range paths { // the bundle comes first
			check(c.t, os.Rename(filepath.Join(away, filepath.Base(path)), path))
		}
	}
}

// startWithSegments starts a cluster whose bucket and backup have n segments of one record.
func startWithSegments(t *testing.T, n int) *tieredCluster {
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments, fastUploads)
	c.fill(large, 0, n)
	c.awaitBucket(int64(n))
	return c
}

// TestMissingSegmentsAreServedWhenTheyReturn: the oldest, a middle and the newest segment are absent at a
// restore. The log goes on behind them, also with a new replica. Verify fails until they are back.
func TestMissingSegmentsAreServedWhenTheyReturn(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startWithSegments(t, 5)
	c.loseWithoutTails()
	away := []func(){c.takeAway(0, ""), c.takeAway(2, ""), c.takeAway(4, "")}

	said := c.restoreWithLoss()
	if !regexp.MustCompile(`flights +0 +1 to 1, 3 to 3 +0 to 0, 2 to 2, 4 to 4 unless`).MatchString(said) {
		t.Errorf("the command says\n%s", said)
	}
	c.says("restore accept")
	c.fill(large, 5, 6)
	awaitTiered(t, c.client, 6)
	c.refuses("tier verify --max-rate 0", "offsets 0 to 0", "offsets 2 to 2", "offsets 4 to 4", "3 problems")

	c.addBroker()
	c.awaitVerdict("cluster status", 1, `(?m)^2 .* live`, `flights-0 lost offsets 2 to 2 \(damaged object`)
	_, err := c.admin.AlterPartitionAssignments(t.Context(), map[string]map[int32][]int32{"flights": {0: {1, 2}}})
	check(t, err)
	c.awaitCount(2, `SELECT cardinality(isr) FROM partition`)

	for _, putBack := range away {
		putBack()
	}
	c.wantOffsets("flights", large, offsetsIn(0, 6))
	c.says("tier accept-loss flights", "no loss is known")
	eventually(t, func() error { // readers may still report what they have missed
		c.says("tier verify --max-rate 0", "0 problems")
		return c.checkCount(0, `SELECT count(*) FROM damaged_segment`)
	})
}

// TestALossIsAccepted: consumers pass over the missing segments then, and neither verify nor a later
// restore names them, however long ago that was.
func TestALossIsAccepted(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startWithSegments(t, 5)
	c.settings = append(c.settings, fastRetention)
	c.loseWithoutTails()
	for _, offset := range []int{0, 2, 4} {
		c.takeAway(offset, "")
	}
	said := c.restoreWithLoss()

	c.awaitCount(0, `SELECT count(*) FROM planned_rebuild`)
	c.awaitSays("tier accept-loss flights --dry-run", "offsets 2 to 2 of partition 0", "nothing was changed")
	advice := testcli.Advice(t, said, "tier accept-loss")
	if logged := testcli.Advice(t, c.brokers[0].Said(), "tier accept-loss"); !slices.Equal(logged, advice) {
		t.Errorf("the leader advises %q, and the restore %q", logged, advice)
	}
	mustSay(t, "given up", append(advice, "--config", c.config)...)
	c.fill(large, 5, 6)
	c.wantOffsets("flights", large, []int{1, 3, 5})
	c.awaitCount(1, `SELECT count(*) FROM remote_segment WHERE state = 1 AND base_offset = 5`)

	c.sql.Exec(t, `UPDATE remote_segment SET changed_at = now() - interval '30 days' WHERE state = 3`)
	c.awaitPasses(3)
	c.says("tier verify --max-rate 0", "0 problems")
	c.says("tier accept-loss flights", "no loss is known")
	c.awaitSays("cluster status", "losses +ok")
	awaitBackup(t, c.brokers[0])
	c.restore(testpg.URL(t))
}

// TestALossMustNotRevealAbortedRecords: the missing segment has the marker of the records before it.
func TestALossMustNotRevealAbortedRecords(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments)
	producer := c.newClient(kgo.TransactionalID("writer"))
	beginWith(t, producer, large(0))
	mustProduce(t, producer, large(1))
	c.endAt(producer, kgo.TryAbort, 2)
	c.fill(large, 3, 5)
	c.set("flights", fastUploads)
	c.awaitBucket(5)

	c.loseWithoutTails()
	c.takeAway(1, "")
	c.restoreWithLoss()
	var said string
	eventually(t, func() (err error) {
		said, err = c.try(false, "tier accept-loss flights", "would count as committed")
		return err
	})

	testcli.RunAdvice(t, said, "topic trim-prefix", "--brokers", c.addr)
	c.wantValues("flights", "3 4")
}

// TestAGapRevealsNoAbortedRecords: no backup knows the missing segment that has the marker, so consumers
// pass over it.
func TestAGapRevealsNoAbortedRecords(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments)
	until := backedUpMoment(t, c.brokers[0]).Format(time.RFC3339Nano)
	producer := c.newClient(kgo.TransactionalID("writer"))
	beginWith(t, producer, large(0))
	mustProduce(t, producer, large(1))
	c.endAt(producer, kgo.TryAbort, 2)
	c.fill(large, 3, 5)
	c.set("flights", fastUploads)
	awaitTiered(t, c.client, 5)

	c.loseWithoutTails()
	c.takeAway(1, "")
	c.restoreWithLoss("--until", until)
	c.wantValues("flights", "3 4")
}

// TestTransactionsInAReturningSegmentKeepTheirOutcome: the bucket's log ends inside two transactions, and
// its newest segment is absent at the restore. So no marker is written for them.
func TestTransactionsInAReturningSegmentKeepTheirOutcome(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments)
	aborting, committing := c.newClient(kgo.TransactionalID("aborting")), c.newClient(kgo.TransactionalID("committing"))
	beginWith(t, aborting, large(0))
	c.blockTails() // or a tail would replace the newest segment
	mustProduce(t, aborting, large(1))
	beginWith(t, committing, "committed")
	c.fill(large, 3, 4)
	c.endAt(aborting, kgo.TryAbort, 4)
	c.endAt(committing, kgo.TryCommit, 5)
	c.awaitBucket(3)

	putBack := c.takeAway(1, "")
	c.restoreWithLoss()
	c.awaitCount(1, `SELECT count(*) FROM damaged_segment WHERE refused <> ''`)
	c.refuses("tier accept-loss flights", "would count as committed")
	putBack()
	c.wantAll("flights", "2:=committed")
	c.awaitSays("tier verify --max-rate 0", "0 problems")
}

// TestALeaderNeedsNoNewestIndex: the bucket has only the records of the newest segment.
func TestALeaderNeedsNoNewestIndex(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startWithSegments(t, 2)
	c.loseWithoutTails()
	c.takeAway(1, ".idx")
	said := c.restore(testpg.URL(t))
	if !strings.Contains(said, "flights-0: the index of offsets 1 to 1 is missing. Their records are in the bucket") {
		t.Errorf("the command says\n%s", said)
	}
	c.fill(large, 2, 3)
	c.wantOffsets("flights", large, offsetsIn(0, 3))
	c.awaitSays("tier verify --max-rate 0", "0 problems")
}

// TestTheLogStartWaitsForASegmentThatNoBackupKnows: the oldest segment was uploaded after the backup, and
// is absent. It stays a problem, and another restore takes it over when it is back.
func TestTheLogStartWaitsForASegmentThatNoBackupKnows(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups)
	c.create(smallSegments, fastUploads)
	until := backedUpMoment(t, c.brokers[0]).Format(time.RFC3339Nano)
	c.fill(large, 0, 2)
	awaitTiered(t, c.client, 2)
	c.loseWithoutTails()
	putBack := c.takeAway(0, "")

	c.restoreWithLoss("--until", until)
	c.brokers[0].Await(t, "consumers wait for the first records")
	c.awaitCount(0, `SELECT log_start_offset FROM partition`)
	c.refuses("tier verify --max-rate 0", "offsets 0 to 0")

	putBack()
	awaitBackup(t, c.brokers[0])
	c.restore(testpg.URL(t))
	c.wantOffsets("flights", large, offsetsIn(0, 2))
}

// TestAForkWaitsForItsMissingObjects: it gets them back together with its original. Nobody can give them
// up before the leaders have searched the disks.
func TestAForkWaitsForItsMissingObjects(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	lost := newLostCluster(t)
	row := lost.Lead(t, "payments", 0).Segments[0]
	key := tiering.LogKey(&row)
	body, err := lost.Bucket.Get(t.Context(), key, 0, -1)
	check(t, err)
	data := make([]byte, row.LogBytes)
	_, err = body.Read(data)
	check(t, err)
	check(t, lost.Bucket.Delete(t.Context(), []string{key}))

	c := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
	if report := reportOf(t, c); report.Missing != 2 || len(report.Holes) != 2 {
		t.Errorf("the command says %+v", report)
	}
	wantError(t, typedCommand("tier accept-loss check").run(t.Context(), c.URL, c.Bucket), "start the brokers")
	lost.Bucket.Store(key, data)
	wantRestored(t, c, restoreWithoutDisks)
}

// TestALossIsAcceptedByWhoMayDelete: the right is that of DeleteRecords.
func TestALossIsAcceptedByWhoMayDelete(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startAPIRig(t, nil)
	r.fill("wages", 1, threeRecords()...)
	r.needs("tier accept-loss wages", kmsg.ACLOperationDelete, admin.TopicResource("wages"))
	mustSay(t, "no loss is known", r.as("alice", "tier accept-loss wages")...)
}
