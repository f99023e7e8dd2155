package postgres_test

import (
	"strings"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A broker whose role lacks a right says which GRANT it needs, and has what it needs with that one.
func TestRightsThatAreMissing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, revoke string }{
		{"none at all", `REVOKE ALL ON ALL TABLES IN SCHEMA public FROM ROLE_NAME`},
		{"one table, which a migration has made", `REVOKE ALL ON history FROM ROLE_NAME`},
		{"only reading", `REVOKE INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public FROM ROLE_NAME`},
		{"a function", `REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA public FROM public`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			owner := testpg.URL(t)
			asRole, role := newRole(t, owner)
			testpg.Exec(t, owner, strings.ReplaceAll(c.revoke, "ROLE_NAME", role))
			check := func() error {
				if _, err := postgres.Migrate(t.Context(), asRole, "up", nil); err != nil {
					return err
				}
				s, err := postgres.Open(t.Context(), postgres.Config{URL: asRole})
				if err != nil {
					return err
				}
				defer s.Close()
				return s.CheckRights(t.Context())
			}

			err := check()
			if err == nil {
				t.Fatal("no error")
			}
			_, grant, found := strings.Cut(err.Error(), " run GRANT")
			if !found || !strings.HasSuffix(grant, " TO "+role) || strings.Contains(err.Error(), "\n") {
				t.Fatal(err)
			}
			testpg.Exec(t, owner, "GRANT"+grant)
			if err := check(); err != nil {
				t.Error(err)
			}
		})
	}
}

// The tables whose rights are checked are all that there are, but for the one that only migrations
// use.
func TestRightsOfAllTablesAreChecked(t *testing.T) {
	t.Parallel()
	owner := testpg.URL(t)
	asRole, role := newRole(t, owner)
	rows, err := connect(t, owner).Query(t.Context(), `SELECT tablename FROM pg_tables
		WHERE schemaname = 'public' AND tablename <> 'schema_migrations'`)
	if err != nil {
		t.Fatal(err)
	}
	var tables []string
	for rows.Next() {
		var table string
		if err := rows.Scan(&table); err != nil {
			t.Fatal(err)
		}
		tables = append(tables, table)
	}
	if err := rows.Err(); err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}

	s := openURL(t, asRole)
	for _, table := range tables {
		testpg.Exec(t, owner, `REVOKE SELECT ON `+table+` FROM `+role)
		if err := s.CheckRights(t.Context()); err == nil || !strings.Contains(err.Error(), table) {
			t.Errorf("%s: %v", table, err)
		}
		testpg.Exec(t, owner, `GRANT SELECT ON `+table+` TO `+role)
	}
}

// A role that lacks only what no broker does is let in: releases that asked for no right worked
// with it.
func TestRightsThatNobodyNeeds(t *testing.T) {
	t.Parallel()
	owner := testpg.URL(t)
	asRole, role := newRole(t, owner)
	testpg.Exec(t, owner, `REVOKE INSERT, DELETE ON controller_epoch, controller_lease, coordinator_shard, history,
		meta_version, producer_id_block, schema_applied FROM `+role)
	testpg.Exec(t, owner, `REVOKE DELETE ON broker_lease, cluster, log_dir, partition FROM `+role)
	if err := openURL(t, asRole).CheckRights(t.Context()); err != nil {
		t.Error(err)
	}
}

// A role that may not change an older schema is told who may.
func TestOnlyTheOwnerMigrates(t *testing.T) {
	t.Parallel()
	owner := testpg.URL(t)
	asRole, _ := newRole(t, owner)
	testpg.Exec(t, owner, `REVOKE CREATE ON SCHEMA public FROM public`) // as from Postgres 15 on
	if _, err := postgres.Migrate(t.Context(), owner, "down", nil); err != nil {
		t.Fatal(err)
	}
	_, err := postgres.Migrate(t.Context(), asRole, "up", nil)
	if err == nil || !strings.Contains(err.Error(), "Let varve, who owns them, run `varve migrate up`") {
		t.Error(err)
	}
}

// Postgres looks first in a schema with the role's name. When somebody makes one, brokers go on
// with the tables that they have.
func TestSchemaWithTheRolesName(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	direct := testpg.URL(t)
	id := topic(t, openURL(t, direct), "flights")
	testpg.Exec(t, direct, `CREATE SCHEMA varve`)
	if _, err := postgres.Migrate(t.Context(), direct, "up", nil); err != nil {
		t.Error(err)
	}
	if snapshot(t, openURL(t, direct)).Topics[id] == nil {
		t.Error("the topic is gone")
	}

	explicit := direct + "&search_path=public"
	if _, err := postgres.Migrate(t.Context(), explicit, "down", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := postgres.Migrate(t.Context(), direct, "up", nil); err == nil ||
		!strings.Contains(err.Error(), "search_path=public") {
		t.Errorf("a migration in the empty schema: %v", err)
	}
	if _, err := postgres.Migrate(t.Context(), explicit, "up", nil); err != nil {
		t.Error(err)
	}

	other := direct + "&search_path=varve"
	if _, err := postgres.Migrate(t.Context(), other, "up", nil); err != nil {
		t.Error(err)
	}
	if n := len(snapshot(t, openURL(t, other)).Topics); n != 0 {
		t.Errorf("another cluster has %d topics", n)
	}
}

// The owner finds the tables in the schema with its name, without a search_path. Brokers of another
// role name that schema: triggers find the tables for them, too.
func TestTriggersWorkForAnotherRole(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	owner := testpg.EmptyURL(t)
	testpg.Exec(t, owner, `CREATE SCHEMA varve`)
	migrate := func() {
		t.Helper()
		if _, err := postgres.Migrate(t.Context(), owner, "up", nil); err != nil {
			t.Fatal(err)
		}
	}
	migrate()
	migrateDown(t, owner, 24)
	testpg.Exec(t, owner, `ALTER FUNCTION stamp_topic_of_config() SET search_path = "$user", public`)
	migrate()

	asRole, role := newRole(t, owner)
	testpg.Exec(t, owner, `GRANT USAGE ON SCHEMA varve TO `+role)
	testpg.Exec(t, owner, `GRANT ALL ON ALL TABLES IN SCHEMA varve TO `+role)
	s := openURL(t, asRole+"&search_path=varve")
	newBroker(1).join(t, s)
	made, err := s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "flights",
		Assignment: [][]metadata.BrokerID{{1}}, Configs: map[string]string{"retention.ms": "1000"}}}, false)
	if err != nil || made[0].Err != nil {
		t.Fatal(err, made)
	}

	tp := metadata.TopicPartition{TopicID: made[0].ID}
	seg := upload(t, s, tp, 0, 10)
	expiry := metadata.Expiry{TopicPartition: tp, LogStart: 10, Doom: segmentIDs(seg), Reason: metadata.ReasonAge}
	if err := s.Expire(t.Context(), 1, expiry); err != nil {
		t.Error(err)
	}
}
