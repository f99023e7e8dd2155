package postgres_test

import (
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// The migration counts what exists, and a running broker needs no GRANT for the triggers.
func TestOlderBrokersKeepTheSumsOfTables(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	owner := testpg.URL(t)
	migrateDown(t, owner, 53)
	asRole, _ := newRole(t, owner)
	const insert = `INSERT INTO iceberg_object (key, topic_id, table_id, state, bytes)
		SELECT id, id, id, 2, 100 FROM gen_random_uuid() AS id`
	testpg.Exec(t, asRole, insert)
	if _, err := postgres.Migrate(t.Context(), owner, "up", nil); err != nil {
		t.Fatal(err)
	}
	testpg.Exec(t, asRole, insert)
	if bytes, err := openURL(t, owner).Tables().StoredBytes(t.Context()); err != nil || bytes != 200 {
		t.Errorf("%d bytes: %v", bytes, err)
	}
}
