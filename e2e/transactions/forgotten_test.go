//go:build e2e

package transactions

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// TestForgottenTransaction: a standby lacks that a transaction has begun, or one of its partitions, and the coordinator
// no longer remembers it. The producer runs on and commits. Either all its records count, or it is told that none does.
func TestForgottenTransaction(t *testing.T) {
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	stopAll := func(t *testing.T, _ *testcluster.Broker) {
		cluster.StopAll(t)
		cluster.Postgres.FailOver()
		cluster.StartAll(t)
	}
	killAll := func(t *testing.T, _ *testcluster.Broker) {
		cluster.KillAll(t)
		cluster.Postgres.FailOver()
		cluster.StartAll(t)
	}
	killCoordinator := func(t *testing.T, coordinator *testcluster.Broker) {
		cluster.Postgres.Stop()
		coordinator.Kill(t)
		cluster.Postgres.FailOver()
		coordinator.Start(t)
	}
	move := func(t *testing.T, _ *testcluster.Broker) {
		cluster.StopAll(t)
		cluster.Postgres.Save()
		cluster.Postgres.FailOver()
		cluster.StartAll(t)
	}

	for _, story := range []struct {
		name       string
		saveAfter  int // of the transaction's two records, the standby knows of so many; -1: failOver saves it
		failOver   func(t *testing.T, coordinator *testcluster.Broker)
		wantCommit bool
	}{
		{"start-all-stopped", 0, stopAll, false},
		{"partition-all-killed", 1, killAll, false},
		{"start-coordinator-killed", 0, killCoordinator, true},
		{"partition-coordinator-killed", 1, killCoordinator, true},
		{"nothing-in-a-planned-move", -1, move, true},
	} {
		t.Run(story.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			id := story.name
			topics := []string{id + "-a", id + "-b"}
			for _, name := range append([]string{id}, topics...) {
				makeTopic(t, cluster, name, 1)
			}

			// A client of Kafka 3.7 has one epoch for all transactions, as librdkafka does.
			client := newClient(t, cluster, kgo.TransactionalID(id), kgo.DefaultProduceTopic(id),
				kgo.MaxVersions(kversion.V3_7_0()), kgo.TransactionTimeout(10*time.Minute))
			commit(ctx, t, client, "before")
			coordinator := cluster.Broker(coordinatorOf(ctx, t, client, id))

			producer := performer{client: client, name: id}
			if err := producer.obey("begin"); err != nil {
				t.Fatal(err)
			}
			for i, name := range topics {
				if i == story.saveAfter {
					cluster.Postgres.Save()
				}
				if err := client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte("x")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			story.failOver(t, coordinator)

			err := producer.commit(ctx)
			if (err == nil) != story.wantCommit {
				t.Errorf("the commit returned %v; want success: %v", err, story.wantCommit)
			}
			want := []string{"end"}
			if err == nil {
				want = []string{"x", "end"}
			}

			// Markers of the same transactional id could make up for those that are missing.
			for _, name := range topics {
				commit(ctx, t, newClient(t, cluster, kgo.TransactionalID(name), kgo.DefaultProduceTopic(name)), "end")
				if seen := readUntil(ctx, t, cluster, name, "end"); !slices.Equal(seen, want) {
					t.Errorf("readers of committed records see %v in %s, want %v", seen, name, want)
				}
			}
			commit(ctx, t, newClient(t, cluster, kgo.TransactionalID(id), kgo.DefaultProduceTopic(id)), "after")
		})
	}
}

// TestForgottenMarker: a standby lists the markers of a commit as missing, and no broker has run through the failover.
// One partition has the marker, and a later transaction of the same epoch, which must not be committed by it. The other
// one really lacks it.
func TestForgottenMarker(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	const id, marked, unmarked = "id", "marked", "unmarked"
	makeTopic(t, cluster, marked, 1)
	makeTopic(t, cluster, unmarked, 1)

	// The row keeps its decisions, however late the standby is saved.
	testpg.Exec(t, cluster.Postgres.URL(), `
		CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql
			AS 'BEGIN NEW.decisions = OLD.decisions; RETURN NEW; END';
		CREATE TRIGGER keep BEFORE UPDATE ON txn FOR EACH ROW WHEN (OLD.decisions @> '[{}]') EXECUTE FUNCTION keep()`)
	client := newClient(t, cluster, kgo.TransactionalID(id), kgo.DefaultProduceTopic(marked),
		kgo.MaxVersions(kversion.V3_7_0()), kgo.TransactionTimeout(10*time.Minute))
	commit(ctx, t, client, "committed")
	readUntil(ctx, t, cluster, marked, "committed")
	cluster.Postgres.Save()
	testpg.Exec(t, cluster.Postgres.URL(), `DROP FUNCTION keep CASCADE`)

	producer := performer{client: client, name: id}
	if err := producer.obey("begin"); err != nil {
		t.Fatal(err)
	}
	records := []*kgo.Record{{Topic: marked, Value: []byte("later")}, {Topic: unmarked, Value: []byte("due")}}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	cluster.KillAll(t)
	cluster.Postgres.FailOver()
	testpg.Exec(t, cluster.Postgres.URL(),
		`DO 'BEGIN WHILE pg_is_in_recovery() LOOP PERFORM pg_sleep(0.05); END LOOP; END'`)

	// The second log looks as if its record were of the first transaction, and the brokers had died before its marker.
	testpg.Exec(t, cluster.Postgres.URL(), `DROP FUNCTION keep CASCADE;
		UPDATE txn SET decisions = jsonb_insert(decisions, '{0,Left,0}',
			(SELECT jsonb_build_object('TopicID', topic_id, 'Partition', 0) FROM topic WHERE name = '`+unmarked+`'))`)
	cluster.StartAll(t)

	if err := producer.commit(ctx); err == nil {
		t.Error("the fenced producer has committed")
	}
	for name, want := range map[string][]string{marked: {"committed", "end"}, unmarked: {"due", "end"}} {
		commit(ctx, t, newClient(t, cluster, kgo.TransactionalID(name), kgo.DefaultProduceTopic(name)), "end")
		if seen := readUntil(ctx, t, cluster, name, "end"); !slices.Equal(seen, want) {
			t.Errorf("readers of committed records see %v in %s, want %v", seen, name, want)
		}
	}
}
