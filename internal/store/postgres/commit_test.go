package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// With a synchronous standby that is away nothing counts as committed, however long a broker has
// waited: the standby may take over, and would not have it. Nor do brokers take more and more of
// the server's sessions for it.
func TestCommitsWaitForTheStandby(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	s := openURL(t, pg.URL())
	tp, _ := led(t, s)
	pg.Set("synchronous_standby_names", "away")
	look := connect(t, pg.URL())
	count := func(sql string) (n int) {
		t.Helper()
		if err := look.QueryRow(t.Context(), sql).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	const waiting = `SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`
	await(t, "the setting", func() bool {
		return count(`SELECT count(*) FROM pg_settings
			WHERE name = 'synchronous_standby_names' AND setting = 'away'`) == 1
	})

	for i := range int64(3) {
		err := s.AddIntent(t.Context(), newSegment(tp, 10*i, 10*i+10))
		var away *postgres.UnavailableError
		if !errors.As(err, &away) || i > 0 && !strings.Contains(err.Error(), "synchronous standby") {
			t.Errorf("intent %d: %v", i, err)
		}
	}
	if err := s.Trouble(t.Context()); err == nil {
		t.Error("no outage although nothing can be committed")
	}
	if n := count(waiting); n != 1 {
		t.Errorf("%d commits wait, want the first alone", n)
	}
	if n := count(`SELECT count(*) FROM remote_segment`); n != 0 {
		t.Errorf("%d intents are valid without the standby", n)
	}
	testpg.Exec(t, pg.URL(), `ALTER SYSTEM RESET synchronous_standby_names`)
	testpg.Exec(t, pg.URL(), `SELECT pg_reload_conf()`)
	await(t, "the first commit", func() bool { return count(`SELECT count(*) FROM remote_segment`) == 1 })
	if err := s.AddIntent(t.Context(), newSegment(tp, 10, 20)); err != nil {
		t.Error(err)
	}
}

// Decisions about transactions are committed without a COMMIT of their own. They wait for the
// standby all the same, and take no more sessions than others.
func TestDecisionsWaitForTheStandby(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	s := newTxnSceneOf(t, openURL(t, pg.URL()))
	s.save(nil)
	pg.Set("synchronous_standby_names", "away")

	// Each is of another id: the row of a commit that waits is locked.
	decide := func() error {
		s.row.Producer.ID++
		s.row.ID = fmt.Sprint("id ", s.row.Producer.ID)
		return s.trySave(nil)
	}
	await(t, "a decision that is not acknowledged", func() bool { return decide() != nil })
	for range 3 {
		if decide() == nil {
			t.Error("a decision is acknowledged without the standby")
		}
	}

	var waiting int
	err := connect(t, pg.URL()).QueryRow(t.Context(),
		`SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`).Scan(&waiting)
	if err != nil || waiting != 1 {
		t.Errorf("%d sessions wait for the standby, %v, want the first alone", waiting, err)
	}
}

// A broker has lost the answer to a COMMIT, and finds that a commit of somebody else waits for the
// synchronous standby. They all do, for a moment: that is no reason to refuse its own.
func TestCommitsOfOthersMayWaitForTheStandby(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	s := openURL(t, pg.URL()+"&synchronous_commit=local")
	tp, _ := led(t, s)
	testpg.Exec(t, pg.URL(), `CREATE TABLE notes (n int)`)
	pg.Set("synchronous_standby_names", "away")

	look := connect(t, pg.URL())
	othersWait := func() bool {
		var wait bool
		err := look.QueryRow(t.Context(), `SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'`).
			Scan(&wait)
		return err == nil && wait
	}

	// On a busy machine the other commit may be old before this one comes. Then both begin anew.
	await(t, "a commit beside that of another session", func() bool {
		other := connect(t, pg.URL())
		ctx, cancel := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		writing.Go(func() {
			for ctx.Err() == nil {
				_, _ = other.Exec(ctx, `INSERT INTO notes VALUES (1)`)
			}
		})
		defer writing.Wait()
		defer cancel()
		await(t, "the other commit to wait", othersWait)

		s.DB().SuspectStandby()
		err := s.AddIntent(t.Context(), newSegment(tp, 0, 10))
		if err != nil {
			t.Log(err)
		}
		return err == nil
	})
}

// Postgres refuses a COMMIT, and the connection is used again. A statement that is given up there
// is cancelled like any other: it does not go on waiting for its lock.
func TestAfterARefusedCommitStatementsAreCancelled(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s, err := postgres.Open(t.Context(), postgres.Config{URL: url + patient, MaxConns: 2}) // one for work
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	tp, _ := led(t, s)
	testpg.Exec(t, url, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN RAISE EXCEPTION 'refused'; END $$`)
	testpg.Exec(t, url, `CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON remote_segment
		DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()`)
	if err := s.AddIntent(t.Context(), newSegment(tp, 0, 10)); err == nil {
		t.Fatal("the intent was committed")
	}

	holder := connect(t, url)
	look := connect(t, url)
	exec(t, holder, `BEGIN`)
	exec(t, holder, `SELECT FROM partition FOR UPDATE`)
	soon, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := s.AddIntent(soon, newSegment(tp, 0, 10)); err == nil {
		t.Fatal("the intent did not wait")
	}
	await(t, "the end of the statement", func() bool {
		var waiting int
		if err := look.QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock'`).Scan(&waiting); err != nil {
			t.Fatal(err)
		}
		return waiting == 0
	})
}

// Another application keeps the server's queue of notifications full: topics can be made all the
// same, and there is a controller.
func TestChangesDoWithoutNotifications(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	change := func(t *testing.T, url string) {
		s := openURL(t, url)
		newBroker(1).join(t, s)
		topic(t, s, "flights", ids{1})
		acquire(t, s, 1, 0)
	}

	t.Run("as if", func(t *testing.T) {
		direct := testpg.URL(t)
		testpg.Exec(t, direct, `CREATE FUNCTION pg_notify(text, text) RETURNS void LANGUAGE plpgsql AS
			$$ BEGIN RAISE EXCEPTION 'too many notifications in the NOTIFY queue' USING ERRCODE = '54000'; END $$`)
		change(t, direct+"&search_path=public,pg_catalog")
	})
	t.Run("in fact", func(t *testing.T) {
		pg := testpg.Server(t)
		if serverMajor(t, pg.URL()) < 17 {
			t.Skip("before Postgres 17 the queue takes 8 GB")
		}
		pg.Set("max_notify_queue_pages", "64") // the least that there is
		pg.Stop()
		pg.Start()
		listener := connect(t, pg.URL())
		speaker := connect(t, pg.URL())
		exec(t, listener, `LISTEN other`)
		exec(t, listener, `BEGIN`)
		await(t, "a full queue", func() bool {
			_, err := speaker.Exec(t.Context(), `SELECT pg_notify('other', i || repeat('x', 7000))
				FROM generate_series(1, 10) i`)
			return err != nil && strings.Contains(err.Error(), "54000")
		})
		change(t, pg.URL())
	})
}
