package scenario

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/admin/restore"
	"varve/internal/bucket/buckets"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/migrations"
	"varve/tiering"
)

// What a restore has to bring back of newLostCluster, and what is left when nothing of it can be
// undone any more.
const (
	lostTopics    = "check: 10-25; late: 0-10; deleted orders: 0-10; payments: 10-40"
	settledTopics = "check: 10-25; late: 0-10; payments: 10-40"
)

const (
	restoreWithDisks    typedCommand = "restore --take-over"
	restoreWithoutDisks typedCommand = "restore --take-over --disks-lost"
)

// forEachFault runs test in a parallel subtest for each kind of fault. One after the other, they
// would take most of the timeout of go test. Each needs a bucket of its own, because it rewinds it.
func forEachFault(t *testing.T, test func(t *testing.T, kind testfault.Kind)) {
	t.Helper()
	for _, kind := range append(slices.Clone(testfault.Failures), testfault.Stalled) {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

// newLostCluster returns a cluster with a fork, a deleted topic and a group. After its last backup
// an upload has ended, and a topic was made.
func newLostCluster(t *testing.T) *testfault.Cluster {
	t.Helper()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 3)
	c.Expire(t, "payments", 0)
	c.Settle(t)
	typedCommand("topic fork payments check --offset 0:25").mustRun(t, c)
	c.SQL.Exec(t, `INSERT INTO grp (group_id, shard) VALUES ('billing', 0);
		INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT 'billing', topic_id, 0, 47, 0, '', now() FROM topic WHERE name = 'payments'`)
	c.Create(t, "orders", 1)
	c.Upload(t, "orders", 0, 1)
	c.Delete(t, "orders")

	underWay := c.BeginUpload(t, c.Lead(t, "payments", 0), 30, 40)
	saveBackup(t, c)
	check(t, c.Store.CommitSegment(t.Context(), underWay, 30))
	c.Create(t, "late", 1)
	c.Upload(t, "late", 0, 1)
	c.Want(t, lostTopics)
	return c
}

func saveBackup(t *testing.T, c *testfault.Cluster) {
	t.Helper()
	w := backup.New(backup.Config{Bucket: c.Bucket, Source: c.Store, Logger: slog.New(slog.DiscardHandler),
		Now: func() (time.Time, bool) { return time.Now(), true }})
	check(t, w.Save(t.Context()))
}

// isAccepted reports whether a broker would start with the database and the bucket of c. A database
// without a cluster is as good as an empty one.
func isAccepted(t *testing.T, c *testfault.Cluster) bool {
	t.Helper()
	return testpg.Value[bool](t, c.SQL, `SELECT EXISTS (SELECT FROM cluster)`) &&
		buckets.CheckOwner(t.Context(), c.Store, c.Bucket) == nil
}

// wantRestored checks that command has brought back all of newLostCluster in c.
func wantRestored(t *testing.T, c *testfault.Cluster, command typedCommand) {
	t.Helper()
	if !isAccepted(t, c) {
		t.Fatal("brokers refuse the restored database")
	}
	c.Want(t, lostTopics)

	// Without the disks, the group has read records that nobody has any more.
	want := map[typedCommand]int{restoreWithDisks: 47, restoreWithoutDisks: 40}[command]
	if offset := testpg.Value[int](t, c.SQL, `SELECT off FROM grp_offset`); offset != want {
		t.Errorf("the group goes on from %d, want %d", offset, want)
	}

	c.SQL.Exec(t, `UPDATE history SET server = server_history()`) // the brokers have agreed on it
	c.WantSettled(t, settledTopics)
}

// TestFaultsOfARestore: the command is killed at each write, or that write is refused or gets no
// answer. Brokers refuse the database unless it is complete. The operator repeats the command, with
// the other flag, and needs to do nothing else.
func TestFaultsOfARestore(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	stories := []struct{ first, second typedCommand }{
		{restoreWithoutDisks, restoreWithDisks}, // it has all writes of a restore with the disks
		{restoreWithDisks, restoreWithoutDisks},
	}
	for _, story := range stories {
		t.Run(string(story.first), func(t *testing.T) {
			t.Parallel()
			forEachFault(t, func(t *testing.T, kind testfault.Kind) {
				tryFaultsOfARestore(t, kind, story.first, story.second)
			})
		})
	}
}

// tryFaultsOfARestore has each write of the first command meet the fault, and then runs the second.
func tryFaultsOfARestore(t *testing.T, kind testfault.Kind, first, second typedCommand) {
	lost := newLostCluster(t)
	rewind := lost.Bucket.Mark()
	testfault.Each(t, []testfault.Kind{kind}, func(t *testing.T, p *testfault.Process) {
		rewind()
		c := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
		err := first.runAs(t, p, c.URL, c.Bucket, func() {})
		if !isAccepted(t, c) {
			if err == nil {
				t.Fatal("the command has succeeded, and brokers refuse the database")
			}
			second.mustRun(t, c)
			wantRestored(t, c, second)
			return
		}

		wantError(t, second.run(t.Context(), c.URL, c.Bucket), "start the brokers")
		wantRestored(t, c, first)
	})
}

// TestARestoreIsKilledWhileItMakesTables: the database is really empty at first. The command is
// killed after each write of the first migration, and at the level all of every migration. Each
// attempt goes on with what the one before it has left.
func TestARestoreIsKilledWhileItMakesTables(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	lost := newLostCluster(t)
	database := testpg.EmptyURL(t)
	session := testpg.Connect(t, database)
	applied := func() int {
		if testpg.Value[bool](t, session, `SELECT to_regclass('schema_applied') IS NULL`) {
			return 0
		}
		return testpg.Value[int](t, session, `SELECT coalesce(max(version), 0) FROM schema_applied`)
	}

	for version := 1; version <= migrations.Version; version++ {
		restoreWithDisks.killUntil(t, database, lost.Bucket, func() bool { return applied() >= version })
		if got := applied(); got != version {
			t.Fatalf("the kills have passed over writes: they have reached migration %d, want %d", got, version)
		}
	}
	check(t, restoreWithDisks.run(t.Context(), database, lost.Bucket))
	wantRestored(t, testfault.OpenCluster(t, database, lost.Bucket), restoreWithDisks)
}

// pausing is a bucket that calls do before the first listing of segments. A restore has filled the
// database by then, and has taken the bucket over.
type pausing struct {
	tiering.Bucket
	do func() error
}

func (b pausing) List(ctx context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	if prefix == tiering.Spread()[0] {
		if err := b.do(); err != nil {
			return err
		}
	}
	return b.Bucket.List(ctx, prefix, after, f)
}

// TestTwoOperatorsRestoreIntoOneDatabase: the second one is told to wait, and the first one is not
// disturbed.
func TestTwoOperatorsRestoreIntoOneDatabase(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testfault.OpenCluster(t, testpg.URL(t), newLostCluster(t).Bucket)
	var second error
	err := restoreWithDisks.run(t.Context(), c.URL, pausing{c.Bucket, func() error {
		second = restoreWithoutDisks.run(t.Context(), c.URL, c.Bucket)
		return nil
	}})
	check(t, err)
	wantError(t, second, "another `varve restore` is at work")
	wantRestored(t, c, restoreWithDisks)
}

// TestARestoreThatLosesItsLock: Postgres ends the session that keeps other restores away. The
// command ends, for another one may empty the database from now on.
func TestARestoreThatLosesItsLock(t *testing.T) {
	t.Parallel()
	database := testpg.URL(t)
	locked, unlock, err := postgres.LockRestore(t.Context(), database)
	check(t, err)
	defer unlock()
	testpg.Exec(t, database, `SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`)
	eventually(t, func() error {
		if locked.Err() == nil {
			return errors.New("the restore goes on")
		}
		return nil
	})
}

// TestTwoOperatorsRestoreIntoTwoDatabases: the one who takes the bucket over last has it. The other
// one is not told to start brokers.
func TestTwoOperatorsRestoreIntoTwoDatabases(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	bucket := newLostCluster(t).Bucket
	first := testfault.OpenCluster(t, testpg.URL(t), bucket)
	second := testfault.OpenCluster(t, testpg.URL(t), bucket)
	err := restoreWithDisks.run(t.Context(), first.URL, pausing{bucket, func() error {
		return restoreWithDisks.run(t.Context(), second.URL, bucket)
	}})
	wantError(t, err, "has taken the bucket over")
	if isAccepted(t, first) {
		t.Error("brokers start with both databases")
	}
	wantRestored(t, second, restoreWithDisks)
}

// TestNoBrokerStartsWithHalfARestore: the restore fails because the bucket is away. A broker cannot
// ask the bucket whose it is either, and refuses the database all the same.
func TestNoBrokerStartsWithHalfARestore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testfault.OpenCluster(t, testpg.URL(t), newLostCluster(t).Bucket)
	err := restoreWithDisks.run(t.Context(), c.URL, pausing{c.Bucket, func() error { return tiering.ErrUnavailable }})
	wantError(t, err, "Repeat the command")

	// A broker asks this before it opens anything else.
	_, err = c.Store.RestoreID(t.Context())
	wantError(t, err, "`varve restore` has not ended")
}

// TestARestoreFromABucketThatListsLate: the store lists no object of the segments that the backup
// knows. The restore does not take them for lost.
func TestARestoreFromABucketThatListsLate(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	lost := newLostCluster(t)
	late := lost.Lead(t, "late", 0).TopicID
	for _, key := range lost.Bucket.Keys("") {
		if row, _, isSegment := tiering.ParseKey(key); isSegment && row.TopicPartition.TopicID != late {
			lost.Bucket.Unlist(key)
		}
	}

	c := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
	restoreWithoutDisks.mustRun(t, c)
	wantRestored(t, c, restoreWithoutDisks)
}

// reportOf runs a restore without the disks into c, and returns what it tells programs.
func reportOf(t *testing.T, c *testfault.Cluster) (report restore.Report) {
	t.Helper()
	out, err := (restoreWithoutDisks + " --allow-loss --format json").output(t, c)
	check(t, json.Unmarshal([]byte(out), &report))
	if (err != nil) != (len(report.Holes) > 0) {
		t.Fatalf("%v, and the bucket lacks %v", err, report.Holes)
	}
	return report
}

// TestARestoreMissesUploadsThatAreListedLate: the store does not list two uploads that the backup
// does not know either. The command names the offsets of one as missing, and ends a partition
// before the other. The restored cluster writes these offsets anew, and leaves the objects of both
// alone. So a later restore fills the hole, and keeps the new records.
func TestARestoreMissesUploadsThatAreListedLate(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	lost := newLostCluster(t)
	lost.Upload(t, "payments", 0, 2)
	lost.Upload(t, "late", 0, 1)
	var hidden []string
	for _, row := range append(lost.Lead(t, "payments", 0).Segments[3:4], lost.Lead(t, "late", 0).Segments[1]) {
		hidden = append(hidden, tiering.IdxKey(&row), tiering.LogKey(&row))
	}
	slices.Sort(hidden)
	stat := func() (all []tiering.ObjectInfo) {
		for _, key := range hidden {
			info, _ := lost.Bucket.Stat(t.Context(), key) // a deleted object has none
			all = append(all, info)
		}
		return all
	}
	uploaded := stat()
	for _, key := range hidden {
		lost.Bucket.Unlist(key)
	}

	c := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
	report := reportOf(t, c)
	holes := []restore.Hole{{Topic: "payments", From: 40, To: 50, Groups: []string{"billing"}}}
	if late := report.Remnants[1]; !reflect.DeepEqual(report.Holes, holes) || report.Adopted != 3 ||
		late.Topic != "late" || late.End != 10 {
		t.Errorf("the command says %+v", report)
	}

	for _, key := range hidden {
		lost.Bucket.Relist(key)
	}
	c.Owner.Cluster = lost.Owner.Cluster
	c.Upload(t, "late", 0, 1)
	c.Owner = tiering.Owner{}
	anew := c.Lead(t, "late", 0).Segments[1]
	if strays := c.Settle(t); !slices.Equal(strays, hidden) || !slices.Equal(stat(), uploaded) {
		t.Fatalf("no topic has %q, want %q\nthese are %v, and were %v", strays, hidden, stat(), uploaded)
	}

	saveBackup(t, c)
	again := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
	if report := reportOf(t, again); len(report.Holes) > 0 || report.Adopted != 1 || report.Unknown != 1 {
		t.Errorf("the second restore says %+v", report)
	}
	again.Settle(t)
	again.Want(t, "check: 10-25; late: 0-20; payments: 10-60")
	if live := again.Lead(t, "late", 0).Segments[1]; live.ID != anew.ID {
		t.Error("the records that the first restore has given up have replaced the new ones")
	}
}

// TestARestoreWithoutTheNewestBackup: that one is missing, damaged or not listed yet. The one
// before it and the segments bring back all records. Without any backup, the command says so.
func TestARestoreWithoutTheNewestBackup(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	lost := newLostCluster(t)
	older := lost.Bucket.Keys("backup/")
	saveBackup(t, lost)
	all := lost.Bucket.Keys("backup/")
	newest := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return slices.Contains(older, key) })[0]
	rewind := lost.Bucket.Mark()

	remove := func(key string) { _ = lost.Bucket.Delete(t.Context(), []string{key}) }
	for _, spoil := range []func(string){remove, lost.Bucket.Damage, lost.Bucket.Unlist} {
		rewind()
		spoil(newest)
		c := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
		restoreWithDisks.mustRun(t, c)
		wantRestored(t, c, restoreWithDisks)
	}

	for _, key := range all {
		remove(key)
	}
	wantError(t, restoreWithDisks.run(t.Context(), testpg.URL(t), lost.Bucket), "has no backup")
}

// TestASlowRestore: each write waits. Brokers refuse the database meanwhile, and the command brings
// back everything.
func TestASlowRestore(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	lost := newLostCluster(t)
	rewind := lost.Bucket.Mark()
	testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
		rewind()
		c := testfault.OpenCluster(t, testpg.URL(t), lost.Bucket)
		err := restoreWithoutDisks.runAs(t, p, c.URL, c.Bucket, func() {
			if isAccepted(t, c) {
				t.Error("brokers start with half of a restore")
			}
		})
		check(t, err)
		wantRestored(t, c, restoreWithoutDisks)
	})
}
