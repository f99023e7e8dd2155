package postgres_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/migrations"
)

// interruptedJoin returns a database with a broker, a topic and a segment, as a `varve restore
// --join` leaves it that was killed.
func interruptedJoin(t *testing.T, outdated bool) (url string) {
	t.Helper()
	url = testpg.URL(t)
	s := openURL(t, url)
	if _, err := s.ClusterID(t.Context()); err != nil {
		t.Fatal(err)
	}
	newBroker(1).join(t, s)
	made, err := s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "flights",
		Assignment: [][]metadata.BrokerID{{1}}, Configs: map[string]string{"retention.ms": "1000"}}}, false)
	if err != nil || made[0].Err != nil {
		t.Fatal(err, made)
	}
	upload(t, s, metadata.TopicPartition{TopicID: made[0].ID}, 0, 10)

	if err := postgres.AdoptRevival(t.Context(), url, outdated); err != nil {
		t.Fatal(err)
	}
	if _, err := s.RestoreID(t.Context()); !errors.Is(err, postgres.ErrUnfinishedRestore) {
		t.Fatalf("a broker is told %v", err)
	}
	return url
}

// refillWithNothing restores a copy that has no tables into the database at url.
func refillWithNothing(t *testing.T, url string) error {
	return postgres.Refill{URL: url}.Fill(t.Context(), migrations.Version,
		func(func(string, []string, io.Reader) error) error { return nil })
}

// An operator repeats a join that was killed, and forgets --join. The database has a later state
// than the bucket, and keeps it.
func TestARestoreDoesNotEmptyAJoinedDatabase(t *testing.T) {
	t.Parallel()
	url := interruptedJoin(t, false)
	if err := refillWithNothing(t, url); err == nil || !strings.Contains(err.Error(), "with --join") {
		t.Errorf("the restore says %v", err)
	}
	if n := testpg.Count(t, url, `SELECT count(*) FROM topic`); n != 1 {
		t.Errorf("%d topics are left", n)
	}
}

// The role of the brokers may not truncate tables. It can repeat a restore all the same.
func TestARestoreIsRepeatedWithoutOwningTheTables(t *testing.T) {
	t.Parallel()
	owner := interruptedJoin(t, true)
	asRole, role := newRole(t, owner)
	testpg.Exec(t, owner, `REVOKE ALL ON ALL TABLES IN SCHEMA public FROM `+role)
	testpg.Exec(t, owner, `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO `+role)

	if err := refillWithNothing(t, asRole); err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{"cluster", "broker", "topic", "partition", "remote_segment"} {
		if n := testpg.Count(t, owner, `SELECT count(*) FROM `+table); n != 0 {
			t.Errorf("table %s has %d rows", table, n)
		}
	}
}
