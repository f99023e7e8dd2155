package cli

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/internal/cli/dev"
	"varve/internal/configfile"
	"varve/internal/test/testpg"
)

// TestAccessComesBackFromTheBucket: Postgres and all disks are lost. Afterwards a user logs in with
// her password and no other, may do what she was allowed and no more, and has her quota.
func TestAccessComesBackFromTheBucket(t *testing.T) {
	useProcesses(t)
	a := startAdministrator(t)
	mustSay(t, "OK", words("security quota alter --name user=alice --add producer_byte_rate=20000000")...)
	awaitBackup(t, a.program)
	a.kill(t)

	settings, err := configfile.SettingsInFile(a.config)
	if err != nil {
		t.Fatal(err)
	}
	settings["varve.metadata.url"] = testpg.URL(t)
	settings["log.dirs"] = filepath.Join(t.TempDir(), "log")
	if err := dev.WriteProperties(a.config, settings); err != nil {
		t.Fatal(err)
	}
	mustSay(t, "start the brokers", "restore", "--wait=0", "--disks-lost", "--config", a.config)
	_, addr := startConfigured(t, a.config)

	as := func(user, passwordOf string) []string {
		return []string{"-X", "brokers=" + addr, "-X", "tls.ca=" + filepath.Join(a.dir, "ca.pem"), "-X", "user=" + user,
			"-X", "pass.file=" + filepath.Join(a.dir, passwordOf, "password")}
	}
	asAlice := as("alice", "alice")
	mustSay(t, "OK", words("topic create alice.notes", asAlice...)...)
	mustRefuse(t, "TOPIC_AUTHORIZATION_FAILED", words("topic create flights", asAlice...)...)
	mustRefuse(t, "the login is refused", words("topic list", as("alice", "admin")...)...)
	mustSay(t, "user=alice producer_byte_rate 20000000\n", words("security quota list", as("admin", "admin")...)...)
}

// A losable is a broker with a bucket, whose topic flights has a segment for each large record.
type losable struct {
	t        *testing.T
	broker   *program
	addr     string
	config   string // file
	bucket   string // directory
	database string // URL
}

func startLosable(t *testing.T, database string, flights map[string]*string) *losable {
	t.Helper()
	c := &losable{t: t, bucket: t.TempDir()}
	c.start(database)
	flights["segment.bytes"] = new("1048576")
	if _, err := kadm.NewClient(c.client()).CreateTopic(t.Context(), 1, 1, flights, "flights"); err != nil {
		t.Fatal(err)
	}
	return c
}

// start runs the broker on an empty disk.
func (c *losable) start(database string) {
	c.t.Helper()
	c.database = database
	var logDir string
	c.broker, c.addr, logDir = startBroker(c.t, map[string]string{"node.id": "1", "varve.metadata.url": database,
		"varve.bucket.url": "file://" + c.bucket, "varve.backup.interval.ms": "50",
		"remote.log.manager.task.interval.ms": "50", "log.retention.check.interval.ms": "50"})
	c.config = filepath.Join(filepath.Dir(logDir), "varve.properties")
}

// restore kills the broker, restores into database without the disk, and starts a broker again. It
// returns what the command has said.
func (c *losable) restore(database string, flags ...string) string {
	c.t.Helper()
	c.broker.kill(c.t)
	said, err := runRestore(c.t, c.bucket, database, append(flags, "--disks-lost")...)
	if err != nil {
		c.t.Fatalf("%v\n%s", err, said)
	}
	c.start(database)
	return said
}

// client returns a client that writes to flights.
func (c *losable) client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return newClient(c.t, c.addr, append(options, kgo.DefaultProduceTopic("flights"),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
}

// wantCommitted reads the committed records of flights up to the last one of want.
func (c *losable) wantCommitted(want ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), processTime)
	defer cancel()
	reader := c.client(kgo.ConsumeTopics("flights"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))

	var got []string
	for !slices.Contains(got, want[len(want)-1]) && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got = append(got, strings.TrimSpace(string(r.Value)))
		})
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("a consumer gets %q, want %q\n%s", got, want, c.broker.said())
	}
}

// beginWith begins a transaction with one record.
func beginWith(t *testing.T, producer *kgo.Client, value string) {
	t.Helper()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	mustProduce(t, producer, value)
}

func mustEnd(t *testing.T, producer *kgo.Client, how kgo.TransactionEndTry) {
	t.Helper()
	if err := producer.EndTransaction(t.Context(), how); err != nil {
		t.Fatal(err)
	}
}

// TestTransactionsComeBackFromTheBucket: Postgres and all disks are lost. The bucket has two whole
// transactions, and the records of four more without their markers. Another one was open. Consumers
// of committed records get what is known to be committed, and wait for none of the others. New
// producers go on with the same transactional ids.
func TestTransactionsComeBackFromTheBucket(t *testing.T) {
	useProcesses(t)
	c := startLosable(t, testpg.URL(t), map[string]*string{})
	plain := c.client()
	producer := func(id string, options ...kgo.Opt) *kgo.Client {
		// No time-out may end a transaction for the test.
		return c.client(append(options, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))...)
	}
	oneEpoch := kgo.MaxVersions(kversion.V3_9_0())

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
	mustProduce(t, plain, large(2)) // begins the segment that is lost, at offset 9
	mustEnd(t, commits, kgo.TryCommit)
	for _, p := range []*kgo.Client{aborts, old, unknown} {
		mustEnd(t, p, kgo.TryAbort)
	}
	beginWith(t, producer("open"), "open")
	awaitTiered(t, plain, 9)

	// While a row lists a decision, the next coordinator sends its markers again anyway.
	eventually(t, func() error {
		if testpg.Count(t, c.database, `SELECT count(*) FROM txn WHERE decisions NOT IN ('[]', 'null')`) > 0 {
			return errors.New("markers may be missing")
		}
		return nil
	})
	testpg.Exec(t, c.database, `DELETE FROM txn WHERE id = 'unknown'`)
	awaitBackup(t, c.broker)

	said := c.restore(testpg.URL(t))
	if strings.Count(said, "is not in the bucket: it was committed, and stays so\n") != 1 ||
		strings.Count(said, "is not in the bucket: it counts as aborted\n") != 3 {
		t.Errorf("the command says\n%s", said)
	}
	mustProduce(t, c.client(), "later")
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
	useProcesses(t)
	const week = 7 * 24 * time.Hour
	for name, clock := range map[string]struct {
		postgres string
		offset   time.Duration // of the right time
	}{
		"ahead":  {aWeekBehind, -week},
		"behind": {strings.ReplaceAll(aWeekBehind, "- interval", "+ interval"), week},
	} {
		t.Run(name, func(t *testing.T) {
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
	c := startLosable(t, newDatabase(), map[string]*string{"retention.ms": new("86400000"),
		"message.timestamp.after.max.ms": new(fmt.Sprint((30 * 24 * time.Hour).Milliseconds()))})
	client := c.client()
	admin := kadm.NewClient(client)
	for i := range 3 {
		record := &kgo.Record{Value: []byte(large(i)), Timestamp: rightTime()}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, 2)
	mustSay(t, "OK", "topic", "create", "orders", "--brokers", c.addr)
	if _, err := admin.DeleteTopic(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}

	// A backup has the time at which it begins, and reads a little later. One may have just begun.
	awaitBackupAfter(t, c.broker, rightTime())
	moment := rightTime()
	awaitBackupAfter(t, c.broker, moment)
	mustSay(t, "OK", "topic", "create", "too-late", "--brokers", c.addr)
	awaitBackupAfter(t, c.broker, rightTime())

	c.restore(newDatabase(), "--until", moment.Format(time.RFC3339Nano))
	c.broker.await(t, "nothing is deleted for its age")
	client = c.client()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Value: []byte("later"), Timestamp: rightTime()}).
		FirstErr(); err != nil {
		t.Fatal(err)
	}
	(&oldCluster{operator: operator{t: t, broker: c.broker}}).awaitPasses(2)
	c.wantCommitted("0", "1", "later")
	mustSay(t, "\norders ", "topic", "deleted", "--config", c.config)

	topics, err := kadm.NewClient(client).ListTopics(t.Context(), "too-late")
	if err != nil || !errors.Is(topics["too-late"].Err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the restore has taken a backup that is later than %s: %v", moment, err)
	}
}
