package scenario

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/backup"
	"varve/internal/bucket/buckets"
	"varve/internal/cli"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// oldCopy returns a database as it is in the newest backup of now, loaded some hours later.
func oldCopy(t *testing.T, dir string) (url string) {
	t.Helper()
	url = testpg.URL(t)
	bucket, err := buckets.Open(t.Context(), "file://"+dir)
	if err == nil {
		_, err = backup.Rebuild(t.Context(), bucket, postgres.Refill{URL: url}, time.Time{},
			slog.New(slog.DiscardHandler))
	}
	check(t, err)
	testpg.Exec(t, url, `UPDATE broker_lease SET expires_at = expires_at - interval '3 hours'`)
	return url
}

// TestAnOldCopyOfPostgresIsJoined: an operator has a copy of the database from before any record
// was written. It gets the later offsets from the bucket's backups, and the segments also if the
// bucket has no backups. The command says what is missing, of each partition and group.
func TestAnOldCopyOfPostgresIsJoined(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startKillable(t, fastTails)
	bucket := c.bucket
	c.create(smallSegments)
	c.commit(0)
	awaitBackup(t, c.brokers[0])
	first := oldCopy(t, bucket)
	second := oldCopy(t, bucket)

	c.fill(large, 0, 4)
	c.blockTails()
	c.fill(large, 4, 5)
	c.commit(1)
	awaitTiered(t, c.client, 4)
	awaitBackup(t, c.brokers[0])

	other := "file://" + t.TempDir()
	_, err := buckets.Open(t.Context(), other)
	check(t, err)
	_, err = c.tryRestore(first, "--join", "--bucket", other)
	wantError(t, err, "and the bucket is not")
	c.loseWithoutTails()

	joined := func(url, want string, offset int) {
		t.Helper()
		said, err := c.tryRestore(url, "--join", "--disks-lost", "--allow-loss")
		if cli.ExitCode(err) != exitMissing || !regexp.MustCompile(want).MatchString(said) {
			t.Fatalf("%v\n%s\nwant %s", err, said, want)
		}
		if at := testpg.Count(t, url, `SELECT off FROM grp_offset`); int(at) != offset {
			t.Errorf("the group is at %d, want %d", at, offset)
		}
	}
	lost, _ := filepath.Glob(filepath.Join(bucket, "*", "*", "0", "00000000000000000002-*.log"))
	if len(lost) != 1 || os.Remove(lost[0]) != nil {
		t.Fatalf("the segment of offset 2 is in %q", lost)
	}
	joined(first, `from the bucket: the database was of (?s:.*)flights-0: offsets 2 to 2 are not in the bucket\n`+
		`  group "billing" had not read(?s:.*)flights +0 +0 to 1, 3 to 3 +2 to 2 unless .*records from offset 4 on`, 1)

	check(t, os.RemoveAll(filepath.Join(bucket, "backup")))
	joined(second, `the database keeps it.*\nflights-0: offsets 2 to 2 are lost.*\n3 segments were uploaded after that`+
		`(?s:.*)offsets 2 to 2 are not`, 0)

	c.startAnew(second)
	c.wantOffsets("flights", large, []int{0}, kgo.ConsumerGroup("billing"))
}
