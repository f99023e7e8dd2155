package scenario

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/restore"
	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testtail"
	"varve/tiering"
)

// In these tests no segment is uploaded. A broker ships its tail when it stops.

const abc = "0:a=about a 1:b=about b 2:c=about c"

// startWithTail returns a cluster whose topic has abc, and a moment at which it was backed up.
func startWithTail(t *testing.T) (*tieredCluster, time.Time) {
	c := startTiered(t, fastBackups, fastTails)
	c.create()
	c.produce(c.client, "a", "b", "c")
	c.awaitTail(3)
	return c, backedUpMoment(t, c.brokers[0])
}

// awaitTail returns the path of a tail object whose records end at an offset.
func (c *tieredCluster) awaitTail(end int64) (path string) {
	c.t.Helper()
	eventually(c.t, func() error {
		all, err := testtail.Read(c.bucket)
		for _, s := range all {
			if path = s.Path; s.End == end {
				return nil
			}
		}
		return errors.Join(err, errors.New("the records are not shipped"))
	})
	return path
}

// restoreSaying restores the backup of a moment as the newest one, without disks. The brokers have stopped.
func (c *tieredCluster) restoreSaying(moment time.Time, succeeds bool, texts ...string) string {
	c.t.Helper()
	c.removeBackupsAfter(moment)
	database := testpg.URL(c.t)
	said, err := c.tryRestore(database, "--disks-lost")
	for _, text := range texts {
		if succeeds != (err == nil) || !strings.Contains(said, text) {
			c.t.Fatalf("%v, want %q in\n%s", err, text, said)
		}
	}
	c.startAnew(database)
	return said
}

func TestTailsBringBackChangesOfTopics(t *testing.T) {
	t.Parallel()
	c, moment := startWithTail(t)
	c.deleteTopic("flights")
	c.create("cleanup.policy=compact,delete", "retention.ms=86400001")
	_, err := c.admin.CreateTopic(t.Context(), 3, 1, nil, "empty")
	check(t, err)
	c.produce(c.newClient(), "x", "y")
	c.deleteRecords(1)
	c.lose()

	said := c.restoreSaying(moment, true, "bring back 4 records in 2 partitions", `"flights" was deleted`,
		`"flights" was created`, `"empty" was created`)
	c.wantAll("flights", "1:y=about y")
	c.wantSettings("flights", "cleanup.policy=compact,delete", "retention.ms=86400001")
	c.awaitCount(3, `SELECT count(*) FROM partition JOIN topic USING (topic_id) WHERE name = 'empty'`)
	testcli.RunAdvice(t, said, "topic restore", "--as", "old", "--config", c.config)
	c.wantAll("old", abc)
}

func TestARestoreNamesTopicsThatGetFewerReplicas(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c, moment := startWithTail(t)
	c.addBroker()
	c.createOn("late", []int32{1, 2})
	c.createOn("single", []int32{2})
	testcli.MustSay(t, "", words("cluster partitions move flights -p 0:1,2 --wait", "--brokers", c.addr)...)
	c.produce(c.client, "d")
	c.awaitTail(4)
	c.lose()

	const fewer = " comes back with 1 replica instead of 2"
	c.removeBackupsAfter(moment)
	c.says("restore --drill", `"late"`+fewer, `"flights"`+fewer)
	said := c.restoreSaying(moment, true, `"late"`+fewer, `"flights"`+fewer, `"single" was created`)
	if strings.Contains(said, `"single" comes back with`) {
		t.Errorf("a topic that has all its replicas is named:\n%s", said)
	}

	c.addBroker()
	advice := strings.ReplaceAll(said, "PARTITION:BROKER,...", "0:1,2")
	testcli.RunAdvice(t, advice, "cluster partitions move late", "--wait", "--brokers", c.addr)
	c.awaitCount(2, `SELECT cardinality(isr) FROM partition JOIN topic USING (topic_id) WHERE name = 'late'`)
}

// A restore does not know the brokers' defaults.
func TestTailOfATopicThatIsCompactedByDefault(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	atBothLevels(t, testTailOfATopicThatIsCompactedByDefault)
}

func testTailOfATopicThatIsCompactedByDefault(t *testing.T, level ...string) {
	c := startTiered(t, append(level, fastBackups, fastTails, "log.cleanup.policy=compact")...)
	c.create()
	c.produce(c.client, "a", "b", "c")
	moment := backedUpMoment(t, c.brokers[0])
	c.lose()
	c.restoreSaying(moment, true, "bring back 3 records")
	c.wantAll("flights", abc)
	c.produce(c.client, "d")
	c.restore(testpg.URL(t))
	c.wantAll("flights", abc+" 4:d=about d") // wantAll has written offset 3
}

func TestAnEarlierBackupUndoesWhatTailsDelete(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c, moment := startWithTail(t)
	c.deleteRecords(2)
	c.deleteTopic("flights")
	c.lose()
	c.restoreSaying(moment, true, "bring back 1 record ")
	c.restore(testpg.URL(t), "--until", moment.UTC().Format(time.RFC3339Nano))
	c.wantAll("flights", abc)
}

func TestATopicThatIsGoneStaysDeleted(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := startTiered(t, fastBackups, without("varve.undelete.ms", "the topic is deleted for good"), fastTails)
	c.create()
	c.produce(c.client, "a")
	c.awaitTail(1)
	moment := backedUpMoment(t, c.brokers[0])
	c.deleteTopic("flights")
	c.lose()
	c.restoreSaying(moment, true, `"flights" was deleted`)
	c.awaitCount(0, `SELECT count(*) FROM topic WHERE name = 'flights'`)
}

// The records behind the damage stay in the bucket, where a second restore must not take them.
func TestADamagedTailEndsTheLog(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c, moment := startWithTail(t)
	c.says("restore --drill", "the bucket has all records")
	c.produce(c.client, "d")
	path := c.awaitTail(4)
	c.produce(c.client, "e")
	c.awaitTail(5)
	check(t, os.WriteFile(path, []byte("rot"), 0o600))
	c.refuses("restore --drill", "tail object .* is damaged", "offsets 3 to 4")
	c.lose()

	c.restoreSaying(moment, false, "offsets 3 to 4 are lost", "the restore is complete, but the tail object")
	c.produce(c.client, "new")
	check(t, os.Remove(path))
	c.restore(testpg.URL(t))
	c.wantAll("flights", abc+" 3:new=about new")
}

// A restore leaves tails alone if it expects disks. The partition finds them when it is rebuilt.
func TestASingleBrokerRebuildsFromItsTail(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, losesPostgres := range map[string]bool{"disk": false, "disk and Postgres": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := startWithTail(t)
			writer := c.newClient(kgo.TransactionalID("writer"))
			beginWith(t, writer, "aborted")
			c.endAt(writer, kgo.TryAbort, 4)
			// A decision that the backup still has would get a second marker.
			const undelivered = `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`
			c.awaitCount(0, undelivered)
			c.set("flights", "unclean.leader.election.enable=true")
			awaitBackup(t, c.brokers[0])
			c.lose()
			wantEnd := int64(5)
			if losesPostgres {
				testenv.CI(t)
				wantEnd++ // a restore fences the producer with a marker
				c.url = testpg.URL(t)
				_, err := c.tryRestore(c.url)
				check(t, err)
			}
			c.startAnew(c.url)
			c.awaitCount(0, undelivered)
			if end := c.wantAll("flights", abc); end != wantEnd {
				t.Errorf("the log goes on at %d", end)
			}
		})
	}
}

// An interruptingBucket ends a restore between the two objects of its first segment.
type interruptingBucket struct {
	tiering.Bucket
	cancel func()
}

func (b interruptingBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if strings.HasSuffix(key, ".idx") {
		b.cancel()
		return context.Canceled
	}
	return b.Bucket.Put(ctx, key, body, o)
}

func TestARestoreOfTailsIsRepeated(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c, _ := startWithTail(t)
	c.lose()
	for _, source := range []string{"file://" + c.bucket, ""} {
		next := newTiered(t, testpg.URL(t), buckets.SourceSetting+"="+source)
		if source == "" {
			next.bucket = c.bucket
		}
		own, err := buckets.OpenCluster(t.Context(), "file://"+next.bucket, source)
		check(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		cfg := buckets.Config("file://"+next.bucket, source)
		cfg.Open = func(context.Context) (tiering.Bucket, error) { return interruptingBucket{own, cancel}, nil }
		o := restore.Options{Bucket: bucket.New(cfg), MetadataURL: next.url, DisksLost: true,
			TakeOver: true, Clone: source != "", Progress: io.Discard, Log: slog.New(slog.DiscardHandler)}
		_, err = restore.Run(ctx, o)
		wantError(t, err, "Repeat the command")

		o.Bucket = own
		report, err := restore.Run(t.Context(), o)
		check(t, err)
		if known := next.count(`SELECT count(*) FROM remote_segment`); known != len(next.objects(".log")) ||
			len(report.LeftAlone) > 0 {
			t.Errorf("%d rows for %q; left alone: %v", known, next.objects(".log"), report.LeftAlone)
		}
		next.addBroker().wantAll("flights", abc)
	}
}
