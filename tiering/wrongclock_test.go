package tiering_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/store/postgres"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// farOff is by how much the clocks of these tests are wrong.
const farOff = 400 * 24 * time.Hour

// lateClock has new connections to a database see a clock that is some seconds behind. Defaults of
// columns are bound to their functions, so it sets them anew.
const lateClock = `CREATE SCHEMA late;
	DO $$ DECLARE f text; c record; BEGIN
		FOREACH f IN ARRAY ARRAY['clock_timestamp', 'statement_timestamp'] LOOP
			EXECUTE format('CREATE FUNCTION late.%%s() RETURNS timestamptz LANGUAGE sql VOLATILE
				AS ''SELECT pg_catalog.%%1$s() - make_interval(secs => %d)''', f);
			FOR c IN SELECT * FROM information_schema.columns
				WHERE table_schema = 'public' AND column_default = f || '()' LOOP
				EXECUTE format('ALTER TABLE %%I ALTER %%I SET DEFAULT late.%%s()', c.table_name, c.column_name, f);
			END LOOP;
		END LOOP;
		EXECUTE format('ALTER DATABASE %%I SET search_path = late, public, pg_catalog', current_database());
	END $$`

// A misledStack is a broker whose own clock is wrong. A test cannot set the clock of its process,
// so it shifts that of Postgres, which counts as the right one.
type misledStack struct {
	*watchedStack
	ahead time.Duration
	clock *postgres.Clock
}

// withWrongClocks tells story with a broker that is far ahead, and with one that is far behind.
func withWrongClocks(t *testing.T, story func(t *testing.T, s *misledStack)) {
	t.Helper()
	for name, ahead := range map[string]time.Duration{"ahead": farOff, "behind": -farOff} {
		t.Run(name, func(t *testing.T) {
			database := testpg.URL(t)
			testpg.Exec(t, database, fmt.Sprintf(lateClock, ahead/time.Second))
			s := &misledStack{ahead: ahead}
			s.watchedStack = startWatched(t, database, func(c *tiering.Config) {
				s.clock = postgres.NewClock(t.Context(), c.Ledger.(*postgres.Store), slog.New(slog.DiscardHandler), nil)
				c.Now = s.clock.Now
			})
			story(t, s)
		})
	}
}

// rightTime is what Postgres and the clients take for the time.
func (s *misledStack) rightTime() time.Time { return time.Now().Add(-s.ahead) }

// sweepElsewhere has a broker with a right clock delete what is due.
func (s *misledStack) sweepElsewhere() {
	s.t.Helper()
	must(s.t, tiering.New(tiering.Config{Self: 2, Bucket: s.memory, Manifest: s.store, Ledger: s.store,
		DeleteGrace: time.Nanosecond, Now: func() (time.Time, bool) { return s.rightTime(), true }}).
		Sweep(s.t.Context()))
}

// appendAt appends a batch with a record for each key. The client stamps them, and the broker's
// clock shows now.
func (s *stack) appendAt(stamp, now time.Time, keys ...string) {
	s.t.Helper()
	b := record.NewBuilder()
	for _, key := range keys {
		b.Add(stamp.UnixMilli(), []byte(key), nil)
	}
	_, err := s.partition.Append(b.Build(), -1, now)
	must(s.t, err)
	eventually(s.t, func() bool { o := s.partition.Offsets(); return o.HighWatermark == o.End })
}

// uploadForFork asks for all records in the bucket, as a fork does, and waits for the leader.
func (s *stack) uploadForFork() {
	s.t.Helper()
	ctx := s.t.Context()
	tp := s.partition.Key()
	must(s.t, s.store.WantUploads(ctx, tp.TopicID, []int32{tp.Partition}))
	eventually(s.t, func() bool {
		s.tier.HurryOnce(ctx)
		promised, err := s.store.PromisedUploads(ctx, tp.TopicID)
		must(s.t, err)
		return len(promised) > 0 && s.tier.UploadOnce(ctx, s.partition) == nil &&
			s.tier.TieredEnd(tp) == promised[0].End
	})
}

// TestErasureByABrokerWithAWrongClock: the broker rewrites all that has the key, but deletes no
// object, and so the receipt waits. It says done when a broker with a right clock has swept. What
// retention has removed can still be restored then.
func TestErasureByABrokerWithAWrongClock(t *testing.T) {
	t.Parallel()
	withWrongClocks(t, func(t *testing.T, s *misledStack) {
		s.begin(t)
		e := s.newEraser(s.memory, func(c *tiering.Config) { c.Now = s.clock.Now })
		eventually(t, func() bool { return s.pass(e) || s.state(s.erasure).Brokers[0].Round > 1 })
		s.wantWaiting(e)

		eventually(t, func() bool {
			s.sweepElsewhere()
			return s.pass(e)
		})
		s.wantErased(filledPlaces)
	})
}

// TestForkAndUndeleteWithAWrongClock: a topic keeps its records for a day. The broker forks it,
// deletes it and restores it. After each step it applies retention, and it sweeps, as does a broker
// with a right clock. Both topics keep all their records.
func TestForkAndUndeleteWithAWrongClock(t *testing.T) {
	t.Parallel()
	withWrongClocks(t, func(t *testing.T, s *misledStack) {
		ctx := t.Context()
		c := testfault.OpenCluster(t, s.database, s.memory)
		s.create("orders", map[string]string{"retention.ms": "86400000"})
		original := s.partition.Key()
		for _, keys := range [][]string{{"a", "b"}, {"c", "d"}} {
			s.appendAt(s.rightTime(), time.Now(), keys...)
			s.uploadForFork()
		}
		makeFork(t, c, "orders", "check", 3)
		fork := c.Lead(t, "check", 0).TopicPartition

		wantAll := func(when string) {
			t.Helper()
			s.tier.RetainOnce(ctx)
			must(t, s.tier.Sweep(ctx))
			s.sweepElsewhere()
			for tp, want := range map[metadata.TopicPartition]string{original: "0:a 1:b 2:c 3:d", fork: "0:a 1:b 2:c"} {
				rows, err := s.store.LiveSegments(ctx, tp, 0, 10)
				must(t, err)
				if got := s.keysIn(rows...); got != want {
					t.Fatalf("%s a topic has %q, want %q", when, got, want)
				}
			}
		}
		wantAll("after the fork")

		c.Delete(t, "orders")
		eventually(t, func() bool {
			p, err := s.replicas.Partition(original)
			return err == nil && p.Topic() != "orders"
		})
		wantAll("after the deletion")
		kept, err := s.store.KeptTopics(ctx)
		if err != nil || len(kept) != 1 || kept[0].EndsAt.Sub(s.rightTime()).Abs() > 2*testfault.Undelete {
			t.Fatalf("these topics can be restored: %+v, %v", kept, err)
		}

		must(t, s.store.RestoreTopic(ctx, "orders", ""))
		eventually(t, func() bool {
			p, err := s.replicas.Partition(original)
			return err == nil && p.Topic() == "orders" && p.Leading() && p.Offsets().LastStable == 4
		})
		wantAll("after the restore")
	})
}
