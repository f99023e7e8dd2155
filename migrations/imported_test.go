package migrations_test

import (
	"maps"
	"os"
	"slices"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/migrations"
)

func TestMain(m *testing.M) { os.Exit(testpg.Main(m).Run()) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T) (url string, store *postgres.Store) {
	t.Helper()
	url = testpg.URL(t)
	store, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	must(t, err)
	t.Cleanup(store.Close)
	return url, store
}

// repeat takes a migration back, and applies it to the rows that are there.
func repeat(t *testing.T, url, name string) {
	t.Helper()
	for _, suffix := range []string{".down.sql", ".up.sql"} {
		sql, err := migrations.Files.ReadFile(name + suffix)
		must(t, err)
		testpg.Exec(t, url, string(sql))
	}
}

// Topics that release 86d9cafb has moved from Kafka count as imported, so that a later round does not
// undo their deletion. A copy that is under way does not: the next round has to finish it.
func TestTopicsOfAnEarlierMoveAreImported(t *testing.T) {
	t.Parallel()
	url, store := open(t)
	testpg.Exec(t, url, `
		INSERT INTO topic (topic_id, name, name_norm, first_epochs) VALUES
			('a0000000-0000-0000-0000-010000000000', 'moved', 'moved', '{1}'),
			('a0000000-0000-0000-0000-020000000000', 'undeleted', 'undeleted', NULL);
		INSERT INTO kept_topic (topic_id, name, ends_at, configs, partitions) VALUES
			('b0000000-0000-0000-0000-010000000000', 'moved', 'infinity', '{}', '[{}]'), -- an earlier copy
			('a0000000-0000-0000-0000-030000000000', 'deleted', 'infinity', '{}', '[{}]'),
			('a0000000-0000-0000-0000-040000000000', 'under-way', 'infinity', '{}', '[]')`)
	repeat(t, url, "0032_imported")

	got, err := store.ImportedTopics(t.Context())
	if want := map[[6]byte]bool{{1}: true, {2}: true, {3}: true}; err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}

// An ACL that is revoked after the upgrade stays so, whatever has become of the moved topics.
func TestACLsOfAnEarlierMoveAreImported(t *testing.T) {
	t.Parallel()
	url, store := open(t)
	acls := []metadata.ACL{{Principal: "User:leaver"}, {Principal: "User:joiner"}}
	_, err := store.ImportACLs(t.Context(), acls[:1])
	must(t, err)
	repeat(t, url, "0032_imported")
	testpg.Exec(t, url, `DELETE FROM acl`)

	got, err := store.ImportACLs(t.Context(), acls)
	if err != nil || !slices.Equal(got.Deleted, acls[:1]) || !slices.Equal(got.Added, acls[1:]) {
		t.Errorf("%+v, %v", got, err)
	}
}
