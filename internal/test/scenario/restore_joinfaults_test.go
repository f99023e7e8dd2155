package scenario

import (
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/replication/txnrow"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
)

const (
	joinWithDisks    typedCommand = "restore --take-over --join"
	joinWithoutDisks typedCommand = "restore --take-over --join --disks-lost"
)

// A postgresBackup is the name of a database that nobody is connected to, so Postgres can copy it.
type postgresBackup string

// backUpPostgres saves the database of c as it is now. The bucket of c does not change.
func backUpPostgres(t *testing.T, c *testfault.Cluster) postgresBackup {
	t.Helper()
	aside := *c
	aside.Bucket = &testfault.Memory{}
	saveBackup(t, &aside)

	database := testpg.URL(t)
	_, err := backup.Rebuild(t.Context(), aside.Bucket, postgres.Refill{URL: database}, time.Time{},
		slog.New(slog.DiscardHandler))
	check(t, err)
	parsed, err := url.Parse(database)
	check(t, err)
	return postgresBackup(strings.TrimPrefix(parsed.Path, "/"))
}

// load returns a new database with all that the backup has.
func (b postgresBackup) load(t *testing.T, bucket *testfault.Memory) *testfault.Cluster {
	t.Helper()
	return testfault.OpenCluster(t, testpg.CreateDatabase(t, "TEMPLATE "+string(b)), bucket)
}

// lastHeartbeat has the broker report now, and ends its session. A join refuses a database in which
// a session goes on.
func lastHeartbeat(t *testing.T, c *testfault.Cluster) {
	t.Helper()
	c.SQL.Exec(t, `UPDATE broker_lease SET heard_at = now(), expires_at = now(), extended_to = now()`)
}

// joinedTopics are the topics of newJoinableCluster.
const joinedTopics = "check: 10-25; late: 0-20; later: 0-10; deleted orders: 0-10; payments: 10-40"

// newJoinableCluster returns a cluster with two backups of Postgres: one is older than the newest
// backup in the bucket, and one is newer. Each of the three has other groups. After all of them a
// segment was uploaded, and a topic was made.
func newJoinableCluster(t *testing.T) (c *testfault.Cluster, older, newer postgresBackup) {
	t.Helper()
	c = newLostCluster(t)
	lastHeartbeat(t, c)
	older = backUpPostgres(t, c)

	c.SQL.Exec(t, `INSERT INTO grp (group_id, shard) VALUES ('audit', 0);
		INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT 'audit', topic_id, 0, 12, 0, '', now() FROM topic WHERE name = 'payments'`)
	saveBackup(t, c)

	// The deletion of a group neither raises the version of the metadata nor leaves a time behind.
	// Only the heartbeat shows that this state is the later one.
	c.SQL.Exec(t, `DELETE FROM grp_offset WHERE group_id = 'audit'; DELETE FROM grp WHERE group_id = 'audit';
		UPDATE grp_offset SET off = 48`)
	lastHeartbeat(t, c)
	newer = backUpPostgres(t, c)

	c.Upload(t, "late", 0, 1)
	c.Create(t, "later", 1)
	c.Upload(t, "later", 0, 1)
	c.Want(t, joinedTopics)
	return c, older, newer
}

// ofOneRun has the columns of each table in which two joins may differ: random ids, times,
// numbers of transactions, the epochs and versions that a join takes from the clock, and skipped ids.
var ofOneRun = map[string]string{
	"cluster":           "restore_id, restored_at, restored_to, held_until, last_node_id",
	"controller_epoch":  "epoch",
	"controller_lease":  "epoch",
	"coordinator_shard": "epoch",
	"history": "history_id, before_id, known_id, found_version, known_version, settled_version, opened_at, " +
		"settled_at",
	"meta_version":      "v",
	"partition":         "changed, leader_epoch, partition_epoch",
	"producer_id_block": "next",
	"remote_segment":    "created_at, changed_at",
	"settled_partition": "epoch",
	"topic":             "changed, created_at",
}

// allRows returns the rows of all tables as sorted lines, without the columns ofOneRun.
func allRows(t *testing.T, c *testfault.Cluster) []string {
	t.Helper()
	var selects []string
	for _, table := range testpg.Value[[]string](t, c.SQL, `SELECT array_agg(tablename::text) FROM pg_tables
		WHERE schemaname = current_schema() AND tablename <> 'segment_total'`) { // which has times of uploads
		selects = append(selects, fmt.Sprintf(`SELECT '%s ' || (to_jsonb(r) - '{%s}'::text[])::text FROM %[1]q AS r`,
			table, ofOneRun[table]))
	}

	// The first producer id is taken from the clock, too.
	const masked = `regexp_replace(line, '("` + txnrow.FirstProducerIDName + `", "value": )"\d+"', '\1"..."')`
	return testpg.Value[[]string](t, c.SQL, `SELECT array_agg(`+masked+` ORDER BY line) FROM (`+
		strings.Join(selects, " UNION ALL ")+`) AS lines (line)`)
}

// wantRows reports each line that only one of got and want has.
func wantRows(t *testing.T, got, want []string) {
	t.Helper()
	for _, row := range want {
		if !slices.Contains(got, row) {
			t.Errorf("only an undisturbed join leaves %s", row)
		}
	}
	for _, row := range got {
		if !slices.Contains(want, row) {
			t.Errorf("only the repeated join leaves %s", row)
		}
	}
}

// The two sweeps take ten minutes or more each. As tests of their own they fall into different shards.
func TestFaultsOfAJoinWithALaterBucket(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	forEachFault(t, func(t *testing.T, kind testfault.Kind) {
		lost, older, _ := newJoinableCluster(t)
		tryFaultsOfAJoin(t, kind, lost.Bucket, older, joinWithDisks, "audit 12, billing 47")
	})
}

func TestFaultsOfAJoinWithALaterDatabase(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	forEachFault(t, func(t *testing.T, kind testfault.Kind) {
		lost, _, newer := newJoinableCluster(t)
		tryFaultsOfAJoin(t, kind, lost.Bucket, newer, joinWithoutDisks, "billing 40")
	})
}

// tryFaultsOfAJoin: an operator has loaded a backup of Postgres. `varve restore --join` is killed
// at each write, or that write fails. The operator repeats the command, and gets the database that
// an undisturbed join makes, with these offsets of groups.
func tryFaultsOfAJoin(t *testing.T, kind testfault.Kind, bucket *testfault.Memory, loaded postgresBackup,
	join typedCommand, offsets string) {
	rewind := bucket.Mark()
	var undisturbed []string
	testfault.Each(t, []testfault.Kind{kind}, func(t *testing.T, p *testfault.Process) {
		rewind()
		c := loaded.load(t, bucket)
		err := join.runAs(t, p, c.URL, c.Bucket, func() {})
		if err == nil && !isAccepted(t, c) {
			t.Fatal("the command has succeeded, and brokers refuse the database")
		}
		if err != nil { // the command tries some writes again by itself
			join.mustRun(t, c)
		}

		wantJoined(t, c, offsets)
		if p.Calm() {
			undisturbed = allRows(t, c)
		}
		wantRows(t, allRows(t, c), undisturbed)
	})
}

// TestAJoinKeepsNoEmptiedDatabase: a join is killed when it has emptied the database for the state
// in the bucket. Then the bucket loses its backups. The repeated join does not take the empty
// tables for the later state.
func TestAJoinKeepsNoEmptiedDatabase(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	lost, older, _ := newJoinableCluster(t)
	c := older.load(t, lost.Bucket)
	joinWithDisks.killUntil(t, c.URL, c.Bucket, func() bool {
		return testpg.Value[bool](t, c.SQL, `SELECT NOT EXISTS (SELECT FROM topic)`)
	})

	check(t, c.Bucket.Delete(t.Context(), c.Bucket.Keys("backup/")))
	wantError(t, joinWithDisks.run(t.Context(), c.URL, c.Bucket), "into an empty database again")
	if isAccepted(t, c) {
		t.Error("brokers start with the emptied database")
	}
}

// wantJoined checks that brokers start with c, and find all records and these offsets of groups.
func wantJoined(t *testing.T, c *testfault.Cluster, offsets string) {
	t.Helper()
	if !isAccepted(t, c) {
		t.Fatal("brokers refuse the joined database")
	}
	c.Want(t, joinedTopics)
	got := testpg.Value[string](t, c.SQL, `SELECT coalesce(string_agg(convert_from(group_id, 'UTF8') || ' ' || off, ', '
		ORDER BY group_id), '') FROM grp_offset`)
	if got != offsets {
		t.Errorf("the groups go on from %q, want %q", got, offsets)
	}
}
