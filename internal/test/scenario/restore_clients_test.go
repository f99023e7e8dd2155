package scenario

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/dev"
	"varve/internal/config/configfile"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// TestAccessComesBackFromTheBucket: Postgres and all disks are lost. Afterwards a user logs in with
// her password and no other, may do what she was allowed and no more, and has her quota.
func TestAccessComesBackFromTheBucket(t *testing.T) {
	testcli.UseProcesses(t)
	a := testcli.StartAdministrator(t)
	mustSay(t, "OK", words("security quota alter --name user=alice --add producer_byte_rate=20000000")...)
	awaitBackup(t, a.Program)
	a.Kill(t)

	settings, err := configfile.SettingsInFile(a.Config)
	check(t, err)
	settings["varve.metadata.url"] = testpg.URL(t)
	settings["log.dirs"] = filepath.Join(t.TempDir(), "log")
	check(t, dev.WriteProperties(a.Config, settings))
	mustSay(t, "start the brokers", "restore", "--take-over", "--disks-lost", "--config", a.Config)
	_, addr := testcli.StartConfigured(t, a.Config)

	as := func(user, passwordOf string) []string {
		return []string{"-X", "brokers=" + addr, "-X", "tls.ca=" + filepath.Join(a.Dir, "ca.pem"), "-X", "user=" + user,
			"-X", "pass.file=" + filepath.Join(a.Dir, passwordOf, "password")}
	}
	asAlice := as("alice", "alice")
	mustSay(t, "OK", words("topic create alice.notes", asAlice...)...)
	mustRefuse(t, "TOPIC_AUTHORIZATION_FAILED", words("topic create flights", asAlice...)...)
	mustRefuse(t, "the login is refused", words("topic list", as("alice", "admin")...)...)
	mustSay(t, "user=alice producer_byte_rate 20000000\n", words("security quota list", as("admin", "admin")...)...)
}

// wantCommitted reads the values of the committed records up to the last one of want.
func (c *tieredCluster) wantCommitted(want ...string) {
	c.t.Helper()
	value := func(r *kgo.Record) string { return strings.TrimSpace(string(r.Value)) }
	got := c.readUntil("flights", func(r *kgo.Record) bool { return value(r) == want[len(want)-1] })
	if !slices.EqualFunc(got, want, func(r *kgo.Record, want string) bool { return value(r) == want }) {
		c.t.Fatalf("a consumer gets %q, want %q\n%s", listRecords(got), want, c.brokers[0].Said())
	}
}

// TestTransactionsComeBackFromTheBucket: Postgres and all disks are lost. The bucket has two whole
// transactions, and the records of four more without their markers. Another one was open. Consumers
// of committed records get what is known to be committed, and wait for none of the others. New
// producers go on with the same transactional ids.
func TestTransactionsComeBackFromTheBucket(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	t.Run("segments of this version", func(t *testing.T) { testTransactionsComeBack(t, false) })
	t.Run("segments of the releases", func(t *testing.T) { testTransactionsComeBack(t, true) })
}

// dropNewSections leaves in all bundles only what the releases wrote.
func (c *tieredCluster) dropNewSections() {
	c.t.Helper()
	for _, path := range c.objects(".idx") {
		data, err := os.ReadFile(path)
		check(c.t, err)
		b, err := tiering.Decode(data)
		check(c.t, err)
		data = (&tiering.Bundle{ClusterID: b.ClusterID, Topic: b.Topic, Segment: b.Segment, Chunks: b.Chunks,
			Index: b.Index, TimeIndex: b.TimeIndex, TxnIndex: b.TxnIndex, Producers: b.Producers,
			LeaderEpochs: b.LeaderEpochs}).Encode()
		check(c.t, os.WriteFile(path, data, 0o600))
		c.sql.Exec(c.t, `UPDATE remote_segment SET idx_bytes = $2, changed_at = clock_timestamp()
			WHERE segment_id = $1`, b.Segment.ID, len(data))
	}
}

func testTransactionsComeBack(t *testing.T, released bool) {
	t.Parallel()
	c := startKillable(t, fastTails, fastRetention)
	c.create(smallSegments, "varve.tier.compression="+map[bool]string{false: "zstd", true: "none"}[released])
	plain := c.client
	producer := func(id string, options ...kgo.Opt) *kgo.Client {
		return c.newClient(append(options, kgo.TransactionalID(id))...)
	}

	commits := producer("commits")
	aborts := producer("aborts")
	beginWith(t, commits, "committed")
	mustEnd(t, commits, kgo.TryCommit)
	beginWith(t, aborts, "aborted")
	mustEnd(t, aborts, kgo.TryAbort)

	// Each first record waits for the marker of its producer's last transaction.
	old := producer("old", oneEpoch)
	unknown := producer("unknown")
	beginWith(t, commits, "committed, and the marker is lost")
	beginWith(t, aborts, "aborted, and the marker is lost")
	beginWith(t, old, "aborted by a client with one epoch")
	beginWith(t, unknown, "aborted by a producer that the backup lacks")
	mustProduce(t, plain, large(1))
	c.blockTails()
	mustProduce(t, plain, large(2)) // begins the segment that is lost, at offset 9
	mustEnd(t, commits, kgo.TryCommit)
	for _, p := range []*kgo.Client{aborts, old, unknown} {
		mustEnd(t, p, kgo.TryAbort)
	}
	beginWith(t, producer("open"), "open")
	awaitTiered(t, plain, 9)

	// While a row lists a decision, the next coordinator sends its markers again anyway.
	c.awaitCount(0, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`)
	c.sql.Exec(t, `DELETE FROM txn WHERE id = 'unknown'`)
	if released {
		c.dropNewSections()
	}
	awaitBackup(t, c.brokers[0])

	said := c.restore(testpg.URL(t))
	if strings.Count(said, "is not in the bucket: it was committed, and stays so\n") != 1 ||
		strings.Count(said, "is not in the bucket: it counts as aborted\n") != 3 {
		t.Errorf("the command says\n%s", said)
	}
	mustProduce(t, c.client, "later")
	want := []string{"committed", "committed, and the marker is lost", "1", "later"}
	c.wantCommitted(want...)

	for id, options := range map[string][]kgo.Opt{"commits": nil, "old": {oneEpoch}, "open": nil} {
		p := producer(id, options...)
		beginWith(t, p, id)
		mustEnd(t, p, kgo.TryCommit)
		want = append(want, id)
	}
	c.wantCommitted(want...)
}

// TestARestoreWithAWrongClock: the clocks of the brokers and of the command are a week off. Backups
// have the time of Postgres all the same, so --until finds the right one. Records and a deleted
// topic that are kept for a day come back, and stay.
func TestARestoreWithAWrongClock(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	const week = 7 * 24 * time.Hour
	for name, clock := range map[string]struct {
		postgres string
		offset   time.Duration // of the right time
	}{
		"ahead":  {aWeekBehind, -week},
		"behind": {strings.ReplaceAll(aWeekBehind, "- interval", "+ interval"), week},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rightTime := func() time.Time { return time.Now().Add(clock.offset) }
			newDatabase := func() string {
				url := testpg.URL(t)
				testpg.Exec(t, url, clock.postgres)
				return url
			}
			restoreWithClock(t, newDatabase, rightTime)
		})
	}
}

// restoreWithClock tells the story of TestARestoreWithAWrongClock.
func restoreWithClock(t *testing.T, newDatabase func() string, rightTime func() time.Time) {
	c := newTiered(t, newDatabase(), fastTails, fastBackups, fastRetention)
	c.killable = true
	c.addBroker().create(smallSegments, "retention.ms=86400000", "message.timestamp.after.max.ms=2592000000")
	for i := range 3 {
		c.write(c.client, &kgo.Record{Value: []byte(large(i)), Timestamp: rightTime()})
	}
	awaitTiered(t, c.client, 2)
	c.awaitTail(3)
	mustSay(t, "OK", "topic", "create", "orders", "--brokers", c.addr)
	c.deleteTopic("orders")

	// A backup has the time at which it begins, and reads a little later. One may have just begun.
	awaitBackupAfter(t, c.brokers[0], rightTime())
	moment := rightTime()
	awaitBackupAfter(t, c.brokers[0], moment)
	c.blockTails() // they would bring the topic back, whatever the backup
	mustSay(t, "OK", "topic", "create", "too-late", "--brokers", c.addr)
	awaitBackupAfter(t, c.brokers[0], rightTime())

	c.restore(newDatabase(), "--until", moment.Format(time.RFC3339Nano))
	c.brokers[0].Await(t, "nothing is deleted for its age")
	c.write(c.client, &kgo.Record{Value: []byte("later"), Timestamp: rightTime()})
	c.awaitPasses(2)
	c.wantCommitted("0", "1", "2", "later")
	mustSay(t, "\norders ", "topic", "deleted", "--config", c.config)

	topics, err := c.admin.ListTopics(t.Context(), "too-late")
	if err != nil || !errors.Is(topics["too-late"].Err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the restore has taken a backup that is later than %s: %v", moment, err)
	}
}
