package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/migrations"
)

// beforeOrder is the last version whose indexes have the database's order of text.
const beforeOrder = 14

// migrateDown takes the schema at url back to a version.
func migrateDown(t *testing.T, url string, version int) {
	t.Helper()
	for v := migrations.Version; v > version; v-- {
		if _, err := postgres.Migrate(t.Context(), url, "down", nil); err != nil {
			t.Fatal(err)
		}
	}
}

// An upgrade of the operating system changes the order of text under a database: topics are found
// by their names, and none is made twice.
func TestOrderOfTextChanges(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	if serverMajor(t, testpg.EmptyURL(t)) < 15 {
		t.Skip("Postgres before 15 has only the operating system's orders, and this machine has one")
	}
	url := testpg.CreateDatabase(t, `TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'`)
	if _, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range 100 {
		for _, between := range []string{"", "-", "0"} {
			names = append(names, fmt.Sprintf("a%sb%d", between, i))
		}
	}
	s := openURL(t, url)
	newBroker(1).join(t, s)
	for _, name := range names {
		topic(t, s, name, ids{1})
	}
	s.Close()

	column := "datlocale"
	if testpg.Count(t, url, `SELECT count(*) FROM pg_attribute
		WHERE attrelid = 'pg_database'::regclass AND attname = 'daticulocale'`) == 1 { // before Postgres 17
		column = "daticulocale"
	}
	testpg.Exec(t, url, `UPDATE pg_database SET `+column+` = 'en-US-u-ka-shifted' WHERE datname = current_database()`)

	s = openURL(t, url)
	for _, name := range names {
		again := []metadata.NewTopic{{Name: name, Assignment: []ids{{1}}}}
		out, err := s.CreateTopics(t.Context(), again, false)
		if err != nil || out[0].Err == nil {
			t.Errorf("%s can be made twice: %v", name, err)
		}
		value := "1"
		err = s.AlterConfigs(t.Context(), metadata.ConfigResource{Topic: name},
			[]metadata.ConfigEdit{{Name: "retention.ms", Value: &value}}, false)
		if err != nil {
			t.Errorf("%s is not found: %v", name, err)
		}
	}
}

// Brokers of the version before go on while the order of the indexes changes, with the statements
// that they have prepared.
func TestOlderBrokersOutliveTheNewOrder(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	url := testpg.URL(t)
	id := topic(t, openURL(t, url), "flights")
	migrateDown(t, url, beforeOrder)
	old := connect(t, url)
	work := func() {
		t.Helper()
		exec(t, old, `SELECT topic_id, name FROM topic`)
		exec(t, old, `SELECT topic_id FROM topic WHERE name = $1 FOR UPDATE`, "flights")
		exec(t, old, `SELECT name FROM topic WHERE name_norm = $1`, "flights")
		exec(t, old, `SELECT topic_id, c.name, c.value FROM topic_config AS c WHERE name = $1`, "retention.ms")
		exec(t, old, `INSERT INTO topic_config (topic_id, name, value) VALUES ($1, $2, $3)
			ON CONFLICT (topic_id, name) DO UPDATE SET value = $3`, id, "retention.ms", "1")
		exec(t, old, `INSERT INTO broker_config (broker_id, name, value) VALUES ($1, $2, $3)
			ON CONFLICT (broker_id, name) DO UPDATE SET value = $3`, -1, "retention.ms", "1")
		exec(t, old, `INSERT INTO group_config (group_id, name, value) VALUES ($1, $2, $3)
			ON CONFLICT (group_id, name) DO UPDATE SET value = $3`, "group", "session", "1")
		exec(t, old, `SELECT group_id, name, value FROM group_config`)
	}

	work()
	if _, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil {
		t.Fatal(err)
	}
	work()
	if n := testpg.Count(t, url, `SELECT count(*) FROM topic_config`); n != 1 {
		t.Errorf("%d rows of one setting", n)
	}
}

// Two topics of one name, which an index in the wrong order has let in, are named with the way out.
func TestTwoTopicsOfOneName(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	topic(t, openURL(t, url), "flights")
	migrateDown(t, url, beforeOrder)
	// An index that Postgres does not look at is as good as one that does not find the row.
	testpg.Exec(t, url, `UPDATE pg_index SET indisready = false, indisvalid = false
		WHERE indexrelid IN ('topic_name_key'::regclass, 'topic_name_norm_key'::regclass)`)
	testpg.Exec(t, url, `INSERT INTO topic (topic_id, name, name_norm)
		VALUES (gen_random_uuid(), 'flights', 'flights')`)

	_, err := postgres.Migrate(t.Context(), url, "up", nil)
	if err == nil || !strings.Contains(err.Error(), "(name)=(flights)") ||
		!strings.Contains(err.Error(), "docs/postgres.md") {
		t.Error(err)
	}
	// What docs/postgres.md says.
	conn := connect(t, url)
	var id string
	err = conn.QueryRow(t.Context(), `SELECT topic_id::text FROM topic WHERE name || '' = 'flights'
		ORDER BY created_at DESC LIMIT 1`).Scan(&id)
	if err != nil {
		t.Fatal(err)
	}
	exec(t, conn, `BEGIN`)
	exec(t, conn, `INSERT INTO deleted_topic (topic_id) VALUES ('`+id+`')`)
	exec(t, conn, `DELETE FROM topic WHERE topic_id = '`+id+`'`)
	exec(t, conn, `UPDATE meta_version SET v = v + 1`)
	exec(t, conn, `COMMIT`)
	if v, err := postgres.Migrate(t.Context(), url, "up", nil); err != nil || v != migrations.Version {
		t.Error(v, err)
	}
}

// A publication of all tables, as other tools make it, refuses changes of tables whose rows it
// cannot tell apart. Brokers change all of theirs.
func TestPublicationOfAllTables(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	testpg.Exec(t, url, `CREATE PUBLICATION everything FOR ALL TABLES`)
	refused := testpg.Count(t, url, `SELECT count(*) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind = 'r' AND nspname = 'public' AND relreplident <> 'f'
			AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid
			AND (relreplident = 'd' AND indisprimary OR relreplident = 'i' AND indisreplident))`)
	if refused != 0 {
		t.Errorf("%d tables could not be changed", refused)
	}
	s := openURL(t, url)
	topic(t, s, "flights")
	for _, resource := range []metadata.ConfigResource{{Topic: "flights"}, {Broker: 1}, {Group: "group"}} {
		for _, value := range []*string{new("1"), new("2"), nil} {
			edits := []metadata.ConfigEdit{{Name: "retention.ms", Value: value}}
			if err := s.AlterConfigs(t.Context(), resource, edits, false); err != nil {
				t.Errorf("%+v: %v", resource, err)
			}
		}
	}
}
