package postgres_test

import (
	"strings"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// TestDrillsThatWereKilled: the next drill removes what they have left, and leaves alone the schema
// of one that still runs.
func TestDrillsThatWereKilled(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	testpg.Exec(t, url, `CREATE SCHEMA varve_drill_killed CREATE TABLE topic (name text)`)
	schemas := func() int {
		return testpg.Count(t, url, `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'varve%'`)
	}

	var scratches []*postgres.Scratch
	for range 2 {
		s, err := postgres.NewScratch(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		scratches = append(scratches, s)
	}
	if n := schemas(); n != 2 {
		t.Errorf("%d schemas, of two drills", n)
	}
	for _, s := range scratches {
		if err := s.Drop(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if n := schemas(); n != 0 {
		t.Errorf("%d schemas are left behind", n)
	}
}

// TestADrillWithoutTheRight: the error says what the role needs, and that is enough.
func TestADrillWithoutTheRight(t *testing.T) {
	t.Parallel()
	owner := testpg.URL(t)
	asRole, _ := newRole(t, owner)
	_, err := postgres.NewScratch(t.Context(), asRole)
	if err == nil {
		t.Fatal("no error")
	}
	_, grant, found := strings.Cut(err.Error(), " run GRANT CREATE ON DATABASE ")
	if !found {
		t.Fatal(err)
	}
	testpg.Exec(t, owner, "GRANT CREATE ON DATABASE "+grant)
	s, err := postgres.NewScratch(t.Context(), asRole)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Drop(t.Context()); err != nil {
		t.Error(err)
	}
}
