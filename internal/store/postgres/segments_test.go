package postgres_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/manifest"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func newSegment(tp metadata.TopicPartition, base, end int64) metadata.RemoteSegment {
	return metadata.RemoteSegment{ID: uuid.New(), TopicPartition: tp, BaseOffset: base, EndOffset: end, Uploader: 1,
		MaxTimestamp: 1_700_000_000_000 + end, LogBytes: 100, IdxBytes: 10, LogCRC32C: 0xfffffffe, HasTxnIndex: true}
}

// upload makes a live segment.
func upload(t *testing.T, s *postgres.Store, tp metadata.TopicPartition, base, end int64) metadata.RemoteSegment {
	t.Helper()
	seg := newSegment(tp, base, end)
	if err := s.AddIntent(t.Context(), seg); err != nil {
		t.Fatal(err)
	}
	if err := s.CommitSegment(t.Context(), seg, 0); err != nil {
		t.Fatal(err)
	}
	return seg
}

// led returns a partition that broker 1 leads in epoch 0.
func led(t *testing.T, s *postgres.Store) (metadata.TopicPartition, *broker) {
	t.Helper()
	b := newBroker(1).join(t, s)
	return metadata.TopicPartition{TopicID: topic(t, s, "flights", []metadata.BrokerID{1})}, b
}

func TestSegmentLife(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	first := upload(t, s, tp, 0, 10)
	second := upload(t, s, tp, 10, 25)
	if err := s.CommitSegment(t.Context(), first, 0); err != nil {
		t.Errorf("the same commit again: %v", err)
	}

	live, err := s.LiveSegments(t.Context(), tp, 0, 10)
	if err != nil || len(live) != 2 {
		t.Fatal(live, err)
	}
	want := first
	want.State = metadata.SegmentLive
	want.CreatedAt = live[0].CreatedAt
	want.ChangedAt = live[0].ChangedAt
	if live[0] != want || live[0].CreatedAt.IsZero() {
		t.Errorf("got  %+v\nwant %+v", live[0], want)
	}

	if after, err := s.LiveSegments(t.Context(), tp, 10, 10); err != nil || len(after) != 1 ||
		after[0].ID != second.ID {
		t.Error("offset 10 is in the second", after, err)
	}
	totals, err := s.SegmentTotals(t.Context())
	if err != nil || len(totals) != 1 || totals[0] != (metadata.SegmentTotal{TopicPartition: tp, Segments: 2,
		Bytes: 220, EndOffset: 25}) {
		t.Error(totals, err)
	}

	// What is still readable is not doomed, and the log start stays with it.
	expiry := metadata.Expiry{TopicPartition: tp, LogStart: 9, Doom: []uuid.UUID{first.ID}, Reason: "retention"}
	err = s.Expire(t.Context(), 1, expiry)
	wantKafka(t, err, kerr.InvalidRequest)
	if im := snapshot(t, s); im.Partition(tp).LogStartOffset != 0 {
		t.Error(im.Partition(tp))
	}

	expiry.LogStart = 10
	if err := s.Expire(t.Context(), 1, expiry); err != nil {
		t.Fatal(err)
	}
	if im := snapshot(t, s); im.Partition(tp).LogStartOffset != 10 {
		t.Error(im.Partition(tp))
	}

	// Its objects may be deleted when the grace is over, by one deleter.
	if none, _, err := s.SegmentsToDelete(t.Context(), time.Hour, time.Hour, 10); err != nil || len(none) != 0 {
		t.Error("within the grace period", none, err)
	}
	claimed, _, err := s.SegmentsToDelete(t.Context(), 0, time.Hour, 10)
	if err != nil || len(claimed) != 1 || claimed[0].ID != first.ID || claimed[0].Reason != "retention" ||
		claimed[0].State != metadata.SegmentDoomed {
		t.Fatal(claimed, err)
	}
	if twice, _, err := s.SegmentsToDelete(t.Context(), 0, time.Hour, 10); err != nil || len(twice) != 0 {
		t.Error("claimed already", twice, err)
	}

	if err := s.MarkGone(t.Context(), []uuid.UUID{first.ID, second.ID}); err != nil {
		t.Fatal(err)
	}
	if live, err := s.LiveSegments(t.Context(), tp, 0, 10); err != nil || len(live) != 1 {
		t.Error("only doomed rows go", live, err)
	}

	if n, err := s.PruneLedger(t.Context(), time.Hour, 10); n != 0 || err != nil {
		t.Error("the ledger keeps", n, err)
	}
	if n, err := s.PruneLedger(t.Context(), -time.Second, 10); n != 1 || err != nil {
		t.Error("the ledger forgets", n, err)
	}
}

// Two live objects never cover one offset: it is the database that refuses, even when two try at
// the same moment.
func TestOverlapIsRefused(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	var segs []metadata.RemoteSegment
	for i := range int64(6) {
		seg := newSegment(tp, i, 10+i)
		if err := s.AddIntent(t.Context(), seg); err != nil {
			t.Fatal(err)
		}
		segs = append(segs, seg)
	}

	errs := make([]error, len(segs))
	var wg sync.WaitGroup
	for i := range segs {
		wg.Go(func() { errs[i] = s.CommitSegment(t.Context(), segs[i], 0) })
	}
	wg.Wait()

	won := 0
	for _, err := range errs {
		var overlap *postgres.OverlapError
		switch {
		case err == nil:
			won++
		case !errors.As(err, &overlap):
			t.Error(err)
		default:
			wantKafka(t, err, kerr.KafkaStorageError)
		}
	}
	if won != 1 {
		t.Errorf("%d of overlapping segments are live", won)
	}

	// Not even a statement that goes around the Store makes two of them live.
	_, err := connect(t, url).Exec(t.Context(), `UPDATE remote_segment SET state = 1`)
	if err == nil {
		t.Error("the database lets an overlap in")
	}

	// other partitions are free
	upload(t, s, metadata.TopicPartition{TopicID: topic(t, s, "other", []metadata.BrokerID{1})}, 0, 10)
}

// TestNamedSegments: objects in the bucket belong to an upload, a live segment or a doomed one.
func TestNamedSegments(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	var ids []uuid.UUID
	for i := range int64(4) {
		ids = append(ids, upload(t, s, tp, 10*i, 10*i+10).ID)
	}
	exec(t, connect(t, url), `UPDATE remote_segment SET state = base_offset / 10`)

	named, err := s.NamedSegments(t.Context(), append(ids, uuid.New()))
	if want := map[uuid.UUID]bool{ids[0]: true, ids[1]: true, ids[2]: true}; err != nil || !maps.Equal(named, want) {
		t.Errorf("%v, %v\nwant %v", named, err, want)
	}
	if named, err := s.NamedSegments(t.Context(), nil); err != nil || len(named) != 0 {
		t.Errorf("none asked about: %v, %v", named, err)
	}
}

// A standby took over that lacked the commit of a segment. The leader's next one must not hide
// that: it is told, and uploads what is missing.
func TestASegmentBehindALostCommitIsRefused(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	upload(t, s, tp, 0, 10)
	upload(t, s, tp, 10, 20)
	exec(t, connect(t, url), `UPDATE remote_segment SET state = 0 WHERE base_offset = 10`)
	next := newSegment(tp, 20, 30)
	if err := s.AddIntent(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	wantKafka(t, s.CommitSegment(t.Context(), next, 20), kerr.KafkaStorageError)
	upload(t, s, tp, 10, 20)
	if err := s.CommitSegment(t.Context(), next, 20); err != nil {
		t.Error(err)
	}
	// What is below the log start may be missing.
	if _, err := s.RaiseLogStart(t.Context(), tp, 1, 0, 30); err != nil {
		t.Fatal(err)
	}
	exec(t, connect(t, url), `UPDATE remote_segment SET state = 2`)
	last := newSegment(tp, 30, 40)
	if err := errors.Join(s.AddIntent(t.Context(), last), s.CommitSegment(t.Context(), last, 30)); err != nil {
		t.Error(err)
	}
}

// Every write of a leader is fenced: after a change of leadership the old leader changes nothing.
func TestLeaderFence(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	pending := newSegment(tp, 10, 20)
	if err := s.AddIntent(t.Context(), pending); err != nil {
		t.Fatal(err)
	}
	live := upload(t, s, tp, 0, 10)

	for name, sql := range map[string]string{
		"epoch":  `UPDATE partition SET leader = 1, leader_epoch = 1`,
		"leader": `UPDATE partition SET leader = -1, leader_epoch = 0`,
	} {
		t.Run(name, func(t *testing.T) {
			exec(t, connect(t, url), sql)
			wantKafka(t, s.AddIntent(t.Context(), newSegment(tp, 30, 40)), kerr.FencedLeaderEpoch)
			wantKafka(t, s.CommitSegment(t.Context(), pending, 0), kerr.FencedLeaderEpoch)
			expiry := metadata.Expiry{TopicPartition: tp, LogStart: 10, Doom: []uuid.UUID{live.ID}, Reason: "zombie"}
			wantKafka(t, s.Expire(t.Context(), 1, expiry),
				kerr.FencedLeaderEpoch)

			_, err := s.RaiseLogStart(t.Context(), tp, 1, 0, 10)
			wantKafka(t, err, kerr.FencedLeaderEpoch)
			wantKafka(t, s.SetRecovered(t.Context(), tp, 1, 0), kerr.FencedLeaderEpoch)
			wantKafka(t, s.RaiseLeaderEpoch(t.Context(), tp, 1, 0, 9), kerr.FencedLeaderEpoch)

			segs, err := s.LiveSegments(t.Context(), tp, 0, 10)
			if err != nil || len(segs) != 1 || segs[0].ID != live.ID ||
				snapshot(t, s).Partition(tp).LogStartOffset != 0 {
				t.Error("something changed", segs, err)
			}
		})
	}
}

// A commit that has passed the fence holds it: the leader cannot change before it is done.
func TestCommitHoldsTheFence(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	other := connect(t, url)
	exec(t, other, `BEGIN`)
	exec(t, other, `UPDATE partition SET leader_epoch = 7`)
	seg := newSegment(tp, 0, 10)
	errc := make(chan error, 1)
	go func() { errc <- s.AddIntent(t.Context(), seg) }()
	awaitWaiting(t, url, 1)
	exec(t, other, `COMMIT`)
	wantKafka(t, <-errc, kerr.FencedLeaderEpoch)
}

// An upload that took too long is given up: its objects may be deleted, so it can no longer become
// live.
func TestAbandonedIntent(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	slow := newSegment(tp, 0, 10)
	if err := s.AddIntent(t.Context(), slow); err != nil {
		t.Fatal(err)
	}
	claimed, _, err := s.SegmentsToDelete(t.Context(), time.Hour, 0, 10)
	if err != nil || len(claimed) != 1 || claimed[0].Reason == "" {
		t.Fatal(claimed, err)
	}
	wantKafka(t, s.CommitSegment(t.Context(), slow, 0), kerr.KafkaStorageError)
	wantKafka(t, s.CommitSegment(t.Context(), newSegment(tp, 0, 10), 0), kerr.KafkaStorageError) // never announced
}

// TestIntentsOfABackup: an intent is as old as the history that the brokers accepted, if that is
// younger: its upload may have become live after the backup was made.
func TestIntentsOfABackup(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	if err := s.AddIntent(t.Context(), newSegment(tp, 0, 10)); err != nil {
		t.Fatal(err)
	}
	exec(t, connect(t, url), `UPDATE remote_segment
		SET created_at = created_at - interval '1 day', changed_at = changed_at - interval '1 day'`)

	for _, c := range []struct {
		settled string
		want    int
	}{{"1 hour", 0}, {"5 hours", 1}} {
		exec(t, connect(t, url), `UPDATE history SET settled_at = clock_timestamp() - interval '`+c.settled+`'`)
		if given, _, err := s.SegmentsToDelete(t.Context(), 0, 4*time.Hour, 10); err != nil || len(given) != c.want {
			t.Errorf("%s after the database was accepted: %d intents of a day ago are given up, want %d, %v", c.settled,
				len(given), c.want, err)
		}
	}
}

// Deleters share the work: none gets what another has.
func TestClaimsAreDisjoint(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	const n = 40
	for i := range int64(n) {
		if err := s.AddIntent(t.Context(), newSegment(tp, i, i+1)); err != nil {
			t.Fatal(err)
		}
	}

	var mu sync.Mutex
	var got []uuid.UUID
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for {
				segs, _, err := s.SegmentsToDelete(t.Context(), 0, 0, 7)
				if err != nil {
					t.Error(err)
				}
				if len(segs) == 0 {
					return
				}
				mu.Lock()
				for _, seg := range segs {
					if slices.Contains(got, seg.ID) {
						t.Error("twice", seg.ID)
					}
					got = append(got, seg.ID)
				}
				mu.Unlock()
			}
		})
	}

	wg.Wait()
	if len(got) != n {
		t.Errorf("%d of %d claimed", len(got), n)
	}
}

// TestWhatCannotBeDeletedComesLast: a segment whose claim expired, since its objects could not be
// deleted, does not keep others waiting.
func TestWhatCannotBeDeletedComesLast(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	for i := range int64(3) {
		if err := s.AddIntent(t.Context(), newSegment(tp, i, i+1)); err != nil {
			t.Fatal(err)
		}
	}
	stuck, _, err := s.SegmentsToDelete(t.Context(), 0, 0, 1)
	if err != nil || len(stuck) != 1 {
		t.Fatal(stuck, err)
	}
	exec(t, connect(t, url), `UPDATE remote_segment SET claimed_until = clock_timestamp() - interval '1 second'
		WHERE claimed_until IS NOT NULL`)

	for i := range 3 {
		next, _, err := s.SegmentsToDelete(t.Context(), 0, 0, 1)
		if err != nil || len(next) != 1 || (next[0].ID == stuck[0].ID) != (i == 2) {
			t.Errorf("claim %d: %v, %v", i, next, err)
		}
	}
}

func TestRaiseLogStartNeverFalls(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	for _, c := range []struct{ ask, want int64 }{{10, 10}, {5, 10}, {10, 10}, {11, 11}} {
		got, err := s.RaiseLogStart(t.Context(), tp, 1, 0, c.ask)
		if err != nil || got != c.want {
			t.Errorf("raise to %d: %d %v", c.ask, got, err)
		}
	}
}

// TestProducerIDsSurviveABackup: those that were given out after it are not given out again.
func TestProducerIDsSurviveABackup(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	given, size, err := s.ProducerIDBlock(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	exec(t, connect(t, url), `UPDATE producer_id_block SET next = 0`)
	await(t, "other ids", func() bool {
		next, _, err := s.ProducerIDBlock(t.Context())
		if err != nil || next < given {
			t.Error(next, err)
		}
		return next >= given+size
	})
}

func TestProducerIDBlocksAreDisjoint(t *testing.T) {
	s := open(t)
	var mu sync.Mutex
	seen := map[int64]bool{}
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			first, size, err := s.ProducerIDBlock(t.Context())
			mu.Lock()
			defer mu.Unlock()
			if err != nil || size != 1000 || first%size != 0 || seen[first] {
				t.Error(first, size, err)
			}
			seen[first] = true
		})
	}
	wg.Wait()
}

// TestDueSegmentsAreFoundInIndexes: many segments are doomed, and most of them stay for a while.
// Nobody reads or sorts them all to find those that may go.
func TestDueSegmentsAreFoundInIndexes(t *testing.T) {
	t.Parallel()
	conn := connect(t, testpg.URL(t))
	exec(t, conn, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
			state, uploader, changed_at, claimed_until)
		SELECT gen_random_uuid(), gen_random_uuid(), 0, i, i + 1, 0, 2, 1, now() - i * interval '1 second',
			CASE WHEN i % 3 > 0 THEN date_trunc('second', now() + interval '1 day') END
		FROM generate_series(1, 20000) AS i`)
	exec(t, conn, `ANALYZE remote_segment`)

	for i, index := range []string{"waiting", "staying", "intent", "claimed"} {
		rows, err := conn.Query(t.Context(), `EXPLAIN SELECT segment_id FROM remote_segment WHERE `+
			manifest.DueSegments[i]+` LIMIT 500 FOR UPDATE SKIP LOCKED`, pgx.NamedArgs{"grace": time.Minute,
			"undelete": 24 * time.Hour, "intentGrace": time.Hour, "stay": metadata.RetentionReasons()})
		if err != nil {
			t.Fatal(err)
		}
		lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			t.Fatal(err)
		}
		plan := strings.Join(lines, "\n")
		if !strings.Contains(plan, "Index Scan using remote_segment_"+index) || !strings.Contains(plan, "Index Cond") ||
			strings.Contains(plan, "Sort") {
			t.Errorf("%s:\n%s", index, plan)
		}
	}
}
