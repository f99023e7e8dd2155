package postgres_test

import (
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestPostgresForgetsTransactions: a standby takes over, which may lack what was written for
// transactions. The brokers put it back, whoever owns the shards, and only what is not decided goes
// on waiting.
func TestPostgresForgetsTransactions(t *testing.T) {
	testenv.CI(t)
	for _, story := range []struct {
		name string
		// happens is what the standby lacks, unless it has everything. groups is the broker that
		// takes offsets of groups, s the one that coordinates transactions.
		happens func(t *testing.T, s, groups *txnScene)
		ends    bool // the producer commits after that
		want    int64
		hasAll  bool
	}{
		{"a commit", func(t *testing.T, s, groups *txnScene) {
			groups.mustCommit(t, s.row.Producer, 10)
			s.decide(true)
		}, false, 10, false},
		{"offsets that wait", func(t *testing.T, s, groups *txnScene) {
			groups.mustCommit(t, s.row.Producer, 10)
		}, true, 10, false},
		{"offsets of an aborted transaction", func(t *testing.T, s, groups *txnScene) {
			groups.mustCommit(t, s.row.Producer, 10)
			s.decide(false)
		}, true, -1, false},
		{"offsets of a client with one epoch", func(t *testing.T, s, groups *txnScene) {
			s.row.Outcome = metadata.Undecided
			s.save(nil)
			groups.mustCommit(t, s.row.Producer, 10)
			s.row.Outcome = metadata.Aborted
			s.save(&metadata.OffsetVerdict{Producer: s.row.Producer})
		}, true, -1, false},
		{"offsets of two producers", func(t *testing.T, s, groups *txnScene) {
			groups.mustCommit(t, s.row.Producer, 10)
			other := *groups
			other.row.ID = "other"
			other.row.Producer.ID++
			other.save(nil)
			other.mustCommit(t, other.row.Producer, 5)
		}, true, 10, false},
		{"an aborted transaction, and the next one in the same epoch", func(t *testing.T, s, groups *txnScene) {
			s.row.Outcome = metadata.Undecided
			s.save(nil)
			groups.mustCommit(t, s.row.Producer, 10)
			s.row.Outcome = metadata.Aborted
			s.save(&metadata.OffsetVerdict{Producer: s.row.Producer})
			s.row.Outcome = metadata.Undecided
			s.save(nil)
		}, true, -1, true},
		{"a commit, and the end of the group", func(t *testing.T, s, groups *txnScene) {
			groups.mustCommit(t, s.row.Producer, 10)
			s.decide(true)
			groups.deleteGroup()
		}, false, -1, true},
	} {
		t.Run(story.name, func(t *testing.T) {
			t.Parallel()
			pg := testpg.Server(t)
			s := newTxnSceneOf(t, openURL(t, pg.URL()))
			groups := *s
			groups.store = openURL(t, pg.URL())
			s.save(nil)
			memory := snapshot(t, s.store)

			if !story.hasAll {
				pg.Save()
			}
			story.happens(t, s, &groups)
			had := testpg.Count(t, pg.URL(), `SELECT count(*) FROM grp`)
			if story.hasAll {
				pg.Save()
			}
			failOver(t, pg)
			groups.testify(memory, 2)
			s.testify(memory, 1) // the last one that is awaited

			s.epoch = snapshot(t, s.store).GroupShards[3].Epoch
			if story.ends {
				s.decide(true)
			}
			if got := s.visible(); got != story.want {
				t.Errorf("the group has offset %d, want %d", got, story.want)
			}
			wantGroups(t, pg.URL(), had)
		})
	}
}

// wantGroups checks how many groups there are.
func wantGroups(t *testing.T, url string, want int) {
	t.Helper()
	if got := testpg.Count(t, url, `SELECT count(*) FROM grp`); got != want {
		t.Errorf("there are %d groups, want %d", got, want)
	}
}

func (s *txnScene) deleteGroup() {
	s.t.Helper()
	if err := s.store.DeleteGroups(s.t.Context(), s.epoch, 3, []string{"g"}); err != nil {
		s.t.Fatal(err)
	}
}

// decide ends the transaction of a producer with an epoch for each one.
func (s *txnScene) decide(commit bool) {
	s.t.Helper()
	verdict := &metadata.OffsetVerdict{Producer: s.row.Producer, Commit: commit}
	s.row.Previous = s.row.Producer
	s.row.Producer.Epoch++
	s.row.Outcome = metadata.Aborted
	if commit {
		s.row.Outcome = metadata.Committed
	}
	s.save(verdict)
}

func (s *txnScene) mustCommit(t *testing.T, producer metadata.Producer, offset int64) {
	t.Helper()
	if err := s.commit(producer, offset); err != nil {
		t.Fatal(err)
	}
}

// testify has a broker say what it remembers.
func (s *txnScene) testify(memory *metadata.Image, by metadata.BrokerID) {
	s.t.Helper()
	if _, err := s.store.Testify(s.t.Context(), metadata.Testimony{By: by, Memory: memory}); err != nil {
		s.t.Fatal(err)
	}
}

// TestOldOffsetsAreForgotten: every standby has what was written long ago. A broker that writes
// nothing more forgets it. But it does not count the time before the brokers have agreed on the
// database.
func TestOldOffsetsAreForgotten(t *testing.T) {
	t.Parallel()
	for unsettled, want := range map[bool]int64{false: -1, true: 10} {
		url := testpg.URL(t)
		store, err := postgres.Open(t.Context(), postgres.Config{URL: url, StandbyLag: time.Nanosecond})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(store.Close)
		s := newTxnSceneOf(t, store)
		two := newBroker(2).join(t, store)
		s.save(nil)
		s.mustCommit(t, s.row.Producer, 10)
		s.decide(true)
		memory := snapshot(t, store)

		if unsettled {
			testpg.Exec(t, url, `UPDATE history SET server = 'the one before'`)
			two.beat(t, store, time.Minute)
			testpg.Exec(t, url, `UPDATE history SET server = server_history()`)
		}
		two.beat(t, store, time.Minute)

		testpg.Exec(t, url, `DELETE FROM grp; DELETE FROM txn; UPDATE history SET server = 'the one before'`)
		s.testify(memory, 1)
		s.testify(memory, 2)
		if got := s.visible(); got != want {
			t.Errorf("unsettled %v: the group has offset %d, want %d", unsettled, got, want)
		}
	}
}

// TestANewOwnerRemembersWhatTheLastOneWrote: a broker that is cut off from Postgres loses its
// shards to another one. Then a standby takes over that lacks what the first one had written last,
// and that one comes too late to tell. Without the latest row, markers of an earlier decision would
// be sent once more, and end a transaction that runs.
func TestANewOwnerRemembersWhatTheLastOneWrote(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	first := newTxnSceneOf(t, openURL(t, pg.URL()))
	first.row.Decisions = []metadata.Decision{{Producer: first.row.Producer, Commit: true,
		Left: first.row.Participants}}
	first.save(nil)
	memory := snapshot(t, first.store)
	pg.Save()
	first.row.Decisions = nil // the markers are written, and the next transaction runs
	first.row.Outcome = metadata.Undecided
	first.save(nil)
	first.mustCommit(t, first.row.Producer, 10)
	first.row.Outcome = metadata.Committed
	first.save(&metadata.OffsetVerdict{Producer: first.row.Producer, Commit: true})

	next := *first
	next.store = openURL(t, pg.URL())
	if _, err := next.store.LoadTransactions(t.Context(), 3, first.epoch); err != nil {
		t.Fatal(err)
	}
	failOver(t, pg)
	next.testify(memory, 2)
	stranger := next
	stranger.store = openURL(t, pg.URL())
	stranger.testify(memory, 1)

	epoch := snapshot(t, next.store).GroupShards[3].Epoch
	rows, err := next.store.LoadTransactions(t.Context(), 3, epoch)
	if err != nil || len(rows) != 1 || rows[0].Version != first.row.Version || len(rows[0].Decisions) > 0 {
		t.Errorf("the latest row has version %d: %+v, %v", first.row.Version, rows, err)
	}

	// The first owner still knows of the offset that counted with the last transaction.
	first.testify(memory, 3)
	if got := first.visible(); got != 10 {
		t.Errorf("the group has offset %d", got)
	}
}

// TestTheNextOwnerRemembersACommit: a broker commits a transaction, loses its shards to another one
// and never comes back. Then a standby takes over that lacks the decision, and has the offsets that
// waited for it. The group does not process again what was committed.
func TestTheNextOwnerRemembersACommit(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	first := newTxnSceneOf(t, openURL(t, pg.URL()))
	first.save(nil)
	memory := snapshot(t, first.store)
	first.mustCommit(t, first.row.Producer, 10)
	pg.Save()
	first.decide(true)

	next := *first
	next.store = openURL(t, pg.URL())
	if _, err := next.store.LoadTransactions(t.Context(), 3, first.epoch); err != nil {
		t.Fatal(err)
	}
	failOver(t, pg)
	next.testify(memory, 2)
	next.testify(memory, 1) // the last one that is awaited
	if got := next.visible(); got != 10 {
		t.Errorf("the group has offset %d", got)
	}
}
