package postgres_test

import (
	"testing"
	"time"

	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func TestCopiesGetNoTable(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	segment := upload(t, s, tp, 0, 10)
	for _, c := range []struct{ name, sql, want string }{
		{"unused", `SELECT`, ""}, // released brokers do not know the setting
		{"own", `INSERT INTO topic_config SELECT topic_id, 'varve.table.enable', 'true' FROM topic`, "false"},
		{"dynamic", `DELETE FROM topic_config; INSERT INTO broker_config VALUES (-1, 'varve.table.enable', 'true')`,
			"false"},
		{"static", `DELETE FROM broker_config WHERE broker_id = -1;
			INSERT INTO iceberg_table SELECT topic_id, topic_id, false, NULL, '{}', '{0}' FROM topic`, "false"},
	} {
		testpg.Exec(t, url, c.sql)
		fork(t, s, c.name, segment)
		copies := shared(segment)
		wantKafka(t, s.KeepCopying(t.Context(), copies, time.Hour), nil)
		wantKafka(t, s.RestoreRecords(t.Context(), c.name+"-restored", copies), nil)
		for _, name := range []string{c.name, c.name + "-restored"} {
			if got := snapshot(t, s).ByName[name].Configs[config.TableEnable]; got != c.want {
				t.Errorf("%s: %q, want %q", name, got, c.want)
			}
		}
	}
}

func TestTableOutlivesDeletionUntilThePurge(t *testing.T) {
	t.Parallel()
	url, ctx := testpg.URL(t), t.Context()
	s, err := postgres.Open(ctx, postgres.Config{URL: url, Undelete: func() time.Duration { return time.Hour }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	newBroker(1).join(t, s)
	id := topic(t, s, "orders", []metadata.BrokerID{1})
	created, err := s.Tables().Create(ctx, table.Table{Topic: id})
	wantKafka(t, err, nil)
	want := func(deleted, purged bool) {
		t.Helper()
		got, err := s.Tables().Status(ctx, table.Table{Topic: id})
		if err != nil || got.ID != created.ID || got.Deleted != deleted || got.Purged != purged {
			t.Fatalf("%+v, %v", got, err)
		}
	}

	deleteTopic(t, s, id)
	want(true, false)
	wantKafka(t, s.ArchiveTopics(ctx, []metadata.TopicID{id}), nil)
	want(true, false)
	wantKafka(t, s.RestoreTopic(ctx, "orders", "renamed"), nil)
	want(false, false)
	deleteTopic(t, s, id)
	testpg.Exec(t, url, `UPDATE kept_topic SET ends_at = now()`)
	toDelete(t, s, 0)
	want(false, true)
}
