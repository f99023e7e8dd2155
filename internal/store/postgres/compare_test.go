package postgres_test

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// The backup has version 50 and no topic. The database has gone on to 100.
func TestLostCommitsShowAfterTheVersionHasCaughtUp(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	if _, err := s.ClusterID(t.Context()); err != nil { // makes the cluster
		t.Fatal(err)
	}
	newBroker(1).join(t, s)
	im, sql := snapshot(t, s), testpg.Connect(t, url)
	thisServer := testpg.Value[string](t, sql, `SELECT pg_postmaster_start_time()::text`)
	const earlierServer = "2020-01-01 00:00:00+00"

	for name, c := range map[string]struct {
		history             uuid.UUID
		server              string
		start, found, known int64
		want                bool
	}{
		"a restart":                    {history: im.History.ID, server: earlierServer, start: 50},
		"a snapshot":                   {history: im.History.ID, server: earlierServer, start: 49, want: true},
		"a clock that was set back":    {history: im.History.ID, server: thisServer, start: 49},
		"a complete standby":           {found: 50, known: 50},
		"a standby that lacks commits": {found: 40, known: 40, want: true},
		"a memory that lags":           {found: 40, known: 49},
	} {
		sql.Exec(t, `UPDATE meta_version SET v = 100, start_version = $1`, c.start)
		sql.Exec(t, `UPDATE history SET found_version = $1, known_version = $2`, c.found, c.known)
		backup := postgres.ComparedBackup{ServerStart: c.server,
			Moment: metadata.Moment{ClusterID: im.ClusterID, History: c.history, Version: 50, TakenAt: time.Unix(0, 0)}}
		found, ok, err := postgres.CompareBackup(t.Context(), url, backup)
		if err != nil || !ok || found.IsOlder() != c.want {
			t.Errorf("%s: %+v, %v, %v", name, found, ok, err)
		}
	}
}

// openCompared returns a database at version 100, and a backup of it at version 50 that was taken a moment ago.
func openCompared(t *testing.T) (url string, sql *testpg.Session, backup postgres.ComparedBackup) {
	t.Helper()
	url = testpg.URL(t)
	s := openURL(t, url)
	if _, err := s.ClusterID(t.Context()); err != nil { // makes the cluster
		t.Fatal(err)
	}
	newBroker(1).join(t, s)
	im := snapshot(t, s)
	sql = testpg.Connect(t, url)
	sql.Exec(t, `UPDATE meta_version SET v = 100, start_version = 100`)

	backup.Moment = metadata.Moment{ClusterID: im.ClusterID, History: im.History.ID, Version: 50,
		TakenAt: testpg.Value[time.Time](t, sql, `SELECT now()`)}
	return url, sql, backup
}

func wantOlder(t *testing.T, what, url string, backup postgres.ComparedBackup, want bool) {
	t.Helper()
	found, ok, err := postgres.CompareBackup(t.Context(), url, backup)
	if err != nil || !ok || found.IsOlder() != want {
		t.Errorf("%s: %+v, %v, %v", what, found, ok, err)
	}
}

func TestTheVersionOfAnUncomparedStartCounts(t *testing.T) {
	t.Parallel()
	url, sql, backup := openCompared(t)
	const selectStarts = `SELECT array_agg(name) FROM broker_config WHERE broker_id = -8`
	startAt := func(version int) {
		sql.Exec(t, `UPDATE meta_version SET v = $1`, version)
		if err := postgres.NoteUncomparedStart(t.Context(), url); err != nil {
			t.Fatal(err)
		}
		sql.Exec(t, `UPDATE meta_version SET v = 100`)
	}

	startAt(50)
	wantOlder(t, "a start at the backup's version", url, backup, false)
	startAt(49)
	startAt(100)
	wantOlder(t, "a start at a lower version", url, backup, true)

	starts := testpg.Value[[]string](t, sql, selectStarts)
	withNotes, later := backup, backup
	withNotes.Uncompared = starts
	wantOlder(t, "a backup that has the notes", url, withNotes, false)
	later.TakenAt = testpg.Value[time.Time](t, sql, `SELECT now()`)
	wantOlder(t, "a backup after the notes", url, later, false)

	if err := postgres.ForgetUncomparedStarts(t.Context(), url, starts); err != nil {
		t.Fatal(err)
	}
	wantOlder(t, "forgotten starts", url, backup, false)

	sql.Exec(t, `UPDATE history SET server = 'another'`)
	startAt(49)
	if starts := testpg.Value[[]string](t, sql, selectStarts); len(starts) > 0 {
		t.Errorf("notes before a hearing: %q", starts)
	}
}

func TestAnUnknownTopicCountsWithoutASign(t *testing.T) {
	t.Parallel()
	url, sql, backup := openCompared(t)
	id := uuid.NewString()
	backup.Topics = map[string]string{id: "flights"}
	wantOlder(t, "an unknown topic", url, backup, true)

	hidden, old, beforeHearing := backup, backup, backup
	hidden.Topics = map[string]string{id: metadata.DeletedPrefix + id}
	wantOlder(t, "a topic that was deleted before", url, hidden, false)
	old.TakenAt = backup.TakenAt.AddDate(0, 0, -8)
	wantOlder(t, "a backup that is older than the deletion log", url, old, false)
	beforeHearing.History = uuid.New()
	sql.Exec(t, `UPDATE history SET found_version = 50`)
	wantOlder(t, "a backup from before a hearing", url, beforeHearing, false)

	sql.Exec(t, `INSERT INTO removal (topic_id, topic, partition, base_offset, end_offset, who, why)
		VALUES ($1, 'flights', -1, 0, 0, '', '')`, id)
	wantOlder(t, "a topic that was deleted and swept", url, backup, false)
}
