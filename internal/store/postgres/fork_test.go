package postgres_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// shared returns what a fork shares that has all of segs.
func shared(segs ...metadata.RemoteSegment) (copies []metadata.SegmentCopy) {
	id := uuid.New()
	for _, from := range segs {
		from.State = metadata.SegmentLive
		to := from
		to.ID = uuid.New()
		to.TopicPartition.TopicID = id
		to.Shares = from.Objects()
		copies = append(copies, metadata.SegmentCopy{From: from, To: to})
	}
	return copies
}

// fork makes a topic that shares segs, and returns its live segments.
func fork(t *testing.T, s *postgres.Store, name string, segs ...metadata.RemoteSegment) []metadata.RemoteSegment {
	t.Helper()
	copies := shared(segs...)
	if err := s.KeepCopying(t.Context(), copies, time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := s.Fork(t.Context(), name, []int64{0}, copies); err != nil {
		t.Fatal(err)
	}
	live, err := s.LiveSegments(t.Context(), copies[0].To.TopicPartition, 0, 10)
	if err != nil || len(live) != len(segs) {
		t.Fatalf("%+v, %v", live, err)
	}
	return live
}

// TestObjectsStayWhileTheyAreShared: a topic is forked, and then the fork. The objects of the
// original outlive it, and the first fork. Not even a broker of the version before gets hold of
// them.
func TestObjectsStayWhileTheyAreShared(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	first := upload(t, s, tp, 0, 10)
	second := upload(t, s, tp, 10, 20)
	third := upload(t, s, tp, 20, 30)

	live := fork(t, s, "fork", first, second)
	if o := live[1].Shares; o == nil || o.ID != second.ID || o.TopicPartition != tp || o.EndOffset != 20 ||
		o.LogBytes != second.LogBytes || o.LogCRC32C != second.LogCRC32C {
		t.Errorf("shares %+v", o)
	}
	again := fork(t, s, "fork-of-fork", live[0])
	if again[0].Shares.ID != first.ID {
		t.Errorf("the fork of a fork shares %+v", again[0].Shares)
	}

	deleteTopic(t, s, tp.TopicID)
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(third)) {
		t.Errorf("the objects of %+v are deleted with the original", gone)
	}
	tag, err := connect(t, url).Exec(t.Context(),
		`UPDATE remote_segment SET state = 2, claimed_until = clock_timestamp()
			WHERE state = 2 AND segment_id = ANY ($1)`,
		segmentIDs(first, second))
	if err != nil || tag.RowsAffected() != 0 {
		t.Errorf("%d segments were claimed that are shared, %v", tag.RowsAffected(), err)
	}

	// The rows of a fork have no objects of their own. Those of the original go with the last one
	// that shares them.
	deleteTopic(t, s, live[0].TopicPartition.TopicID)
	gone := toDelete(t, s, time.Hour)
	if len(gone) != 2 || gone[0].Shares == nil || gone[1].Shares == nil {
		t.Fatalf("to be deleted with the fork: %+v", gone)
	}
	if err := s.MarkGone(t.Context(), segmentIDs(gone...)); err != nil {
		t.Fatal(err)
	}
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(second)) {
		t.Errorf("the objects of %+v are deleted after the fork", gone)
	}

	deleteTopic(t, s, again[0].TopicPartition.TopicID)
	if err := s.MarkGone(t.Context(), segmentIDs(toDelete(t, s, time.Hour)...)); err != nil {
		t.Fatal(err)
	}
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(first)) {
		t.Errorf("the objects of %+v are deleted last", gone)
	}
	if err := s.MarkGone(t.Context(), segmentIDs(first, second, third)); err != nil {
		t.Fatal(err)
	}
	if n, err := s.PruneLedger(t.Context(), -time.Second, 10); n != 6 || err != nil {
		t.Errorf("the ledger forgets %d, %v", n, err)
	}
}

// TestForkSettings: a fork has the settings of the original, but keeps its records. It begins where
// the original does, also where that has no records.
func TestForkSettings(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	newBroker(1).join(t, s)
	made, err := s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "flights",
		Assignment: [][]metadata.BrokerID{{1}, {1}, {1}}, Configs: map[string]string{"segment.bytes": "1048576",
			"retention.ms": "1000", "leader.replication.throttled.replicas": "0:1"}}}, false)
	if err != nil {
		t.Fatal(err)
	}
	tp := metadata.TopicPartition{TopicID: made[0].ID}
	copies := shared(upload(t, s, tp, 0, 10))
	if err := s.KeepCopying(t.Context(), copies, time.Hour); err != nil {
		t.Fatal(err)
	}
	wantKafka(t, s.Fork(t.Context(), "flights", nil, copies), kerr.TopicAlreadyExists)
	if err := s.Fork(t.Context(), "fork", []int64{5, 0, 70}, copies); err != nil {
		t.Fatal(err)
	}

	topic := snapshot(t, s).ByName["fork"]
	if c := topic.Configs; c["segment.bytes"] != "1048576" || c["retention.ms"] != "-1" || len(c) != 3 {
		t.Errorf("%v", c)
	}
	for i, want := range []struct {
		start    int64
		recovery metadata.Recovery
	}{{5, metadata.Recovering}, {0, metadata.Recovered}, {70, metadata.Recovering}} {
		if p := topic.Partitions[i]; p.LogStartOffset != want.start || p.Recovery != want.recovery {
			t.Errorf("partition %d: %+v", i, p)
		}
	}

	// Only the first leader of the fork may say that nothing is lost.
	p := topic.Partitions[0]
	for _, c := range []struct {
		tp    metadata.TopicPartition
		epoch int32
		want  bool
	}{{p.TopicPartition, p.LeaderEpoch, true}, {p.TopicPartition, p.LeaderEpoch + 1, false}, {tp, 0, false}} {
		if first, err := s.IsFirstEpoch(t.Context(), c.tp, c.epoch); err != nil || first != c.want {
			t.Errorf("%+v: %v, %v", c, first, err)
		}
	}
}

// TestDeleteRecordsWhileATopicIsForked: the fork has none of the records that were deleted after
// its command had looked where the original begins.
func TestDeleteRecordsWhileATopicIsForked(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	tp, _ := led(t, s)
	copies := shared(upload(t, s, tp, 0, 10))
	if err := s.KeepCopying(t.Context(), copies, time.Hour); err != nil {
		t.Fatal(err)
	}
	if _, err := s.RaiseLogStart(t.Context(), tp, 1, 0, 5); err != nil {
		t.Fatal(err)
	}
	if err := s.Fork(t.Context(), "fork", []int64{0}, copies); err != nil {
		t.Fatal(err)
	}
	if start := snapshot(t, s).ByName["fork"].Partitions[0].LogStartOffset; start != 5 {
		t.Errorf("the fork begins at %d", start)
	}
}

// TestForkAndDeletionAtOnce: a topic is deleted while it is forked. Either the objects stay, or
// there is no fork.
func TestForkAndDeletionAtOnce(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	const patient = "&statement_timeout=20s&lock_timeout=20s" // the test decides when a wait ends
	s := openURL(t, url+patient)
	sweeper := openURL(t, url+patient)
	tp, _ := led(t, s)
	seg := upload(t, s, tp, 0, 10)
	copies := shared(seg)

	// Somebody is about to write the same row: the fork has locked the original by then, and waits.
	held := connect(t, url)
	exec(t, held, `BEGIN`)
	exec(t, held, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
		state, uploader) VALUES ($1, $1, 0, 0, 10, 0, 0, 1)`, copies[0].To.ID)
	forked := make(chan error)
	go func() { forked <- s.KeepCopying(context.WithoutCancel(t.Context()), copies, time.Hour) }()
	awaitWaiting(t, url, 1)

	deleteTopic(t, s, tp.TopicID)
	deleted := make(chan []metadata.RemoteSegment)
	go func() {
		gone, _, err := sweeper.SegmentsToDelete(context.WithoutCancel(t.Context()), 0, time.Hour, 10)
		if err != nil {
			t.Error(err)
		}
		deleted <- gone
	}()
	awaitWaiting(t, url, 2)
	exec(t, held, `ROLLBACK`)
	if err := <-forked; err != nil {
		t.Error(err)
	}
	if gone := <-deleted; len(gone) > 0 {
		t.Errorf("objects go that a fork shares: %+v", gone)
	}

	// The other way round, the fork waits for the deletion.
	tp = metadata.TopicPartition{TopicID: topic(t, s, "trains", []metadata.BrokerID{1})}
	seg = upload(t, s, tp, 0, 10)
	exec(t, held, `BEGIN`)
	exec(t, held, `UPDATE remote_segment SET state = 2 WHERE segment_id = $1`, seg.ID)
	go func() { forked <- s.KeepCopying(context.WithoutCancel(t.Context()), shared(seg), time.Hour) }()
	awaitWaiting(t, url, 1)
	exec(t, held, `COMMIT`)
	wantKafka(t, <-forked, kerr.KafkaStorageError)
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(seg)) {
		t.Errorf("to be deleted: %+v", gone)
	}
}

// TestForksShareWhatIsHealed: an object is damaged that a fork shares. The leader of the original
// hears of it, and the fork shares what takes its place. It does not share other records.
func TestForksShareWhatIsHealed(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	tp, _ := led(t, s)
	damagedOne := upload(t, s, tp, 0, 10)
	other := upload(t, s, tp, 10, 20)
	live := fork(t, s, "fork", damagedOne, other)
	report(t, s, live[0])
	if got := damaged(t, s); !slices.Equal(got, segmentIDs(damagedOne)) {
		t.Errorf("reported: %v", got)
	}

	by := announce(t, s, tp, 0, 10, 20)
	by[0].IdxBytes = damagedOne.IdxBytes + 1
	by[1].LogCRC32C++
	if err := s.ReplaceSegments(t.Context(), tp, 1, 0, segmentIDs(damagedOne, other), by, "damaged"); err != nil {
		t.Fatal(err)
	}
	after, err := s.LiveSegments(t.Context(), live[0].TopicPartition, 0, 10)
	if err != nil || after[0].Shares.ID != by[0].ID || after[1].Shares.ID != other.ID {
		t.Errorf("%+v, %v", after, err)
	}
	if after[0].IdxBytes != by[0].IdxBytes {
		t.Errorf("the bundle has %d bytes, the fork's row says %d", by[0].IdxBytes, after[0].IdxBytes)
	}
	if !after[0].ChangedAt.After(live[0].ChangedAt) {
		t.Error("the next backup lacks what the fork shares instead")
	}
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(damagedOne)) {
		t.Errorf("to be deleted: %+v", gone)
	}
}

// TestDamageOfADeletedOriginal: nobody leads a deleted topic that can be restored. So what a fork
// shares with it is for the fork's leader to heal.
func TestDamageOfADeletedOriginal(t *testing.T) {
	t.Parallel()
	s := openKeeping(t, testpg.URL(t), time.Hour)
	tp, _ := led(t, s)
	live := fork(t, s, "fork", upload(t, s, tp, 0, 10))
	deleteTopic(t, s, tp.TopicID)
	report(t, s, live[0])
	if got := damaged(t, s); !slices.Equal(got, segmentIDs(live...)) {
		t.Errorf("reported: %v, want %v", got, live[0].ID)
	}
}

// TestAnUnfinishedForkGoes: the command was killed after it had announced what the fork shares. The
// topic can be forked again. When the time is over, the first attempt no longer holds objects, and
// cannot be finished.
func TestAnUnfinishedForkGoes(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	seg := upload(t, s, tp, 0, 10)
	unfinished := shared(seg)
	if err := s.KeepCopying(t.Context(), unfinished, time.Hour); err != nil {
		t.Fatal(err)
	}
	second := fork(t, s, "fork", seg)
	deleteTopic(t, s, tp.TopicID)
	deleteTopic(t, s, second[0].TopicPartition.TopicID)
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(second...)) {
		t.Errorf("deleted while the first attempt may go on: %+v", gone)
	}
	if err := s.MarkGone(t.Context(), segmentIDs(second...)); err != nil {
		t.Fatal(err)
	}
	if kept, err := s.KeptTopics(t.Context()); err != nil || len(kept) > 0 {
		t.Errorf("an unfinished fork is listed as a deleted topic: %+v, %v", kept, err)
	}

	testpg.Exec(t, url, `UPDATE kept_topic SET ends_at = clock_timestamp() - interval '1 second'`)
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), []uuid.UUID{unfinished[0].To.ID}) {
		t.Errorf("deleted of the first attempt: %+v", gone)
	}
	wantKafka(t, s.Fork(t.Context(), "late", nil, unfinished), kerr.KafkaStorageError)
	if err := s.MarkGone(t.Context(), []uuid.UUID{unfinished[0].To.ID}); err != nil {
		t.Fatal(err)
	}
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(seg)) {
		t.Errorf("deleted at last: %+v", gone)
	}
}

// TestAForkThatPausedIsNotMade: its command slept until its first segments were given up, and then
// announced others. Without the first ones, the fork would lack records.
func TestAForkThatPausedIsNotMade(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(*postgres.Store){
		"they are about to be doomed": func(s *postgres.Store) {
			if _, err := s.NeededTopics(t.Context(), nil); err != nil {
				t.Error(err)
			}
		},
		"they are doomed": func(s *postgres.Store) {
			toDelete(t, s, time.Hour)
			toDelete(t, s, time.Hour) // forgets that the topic was given up
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := testpg.URL(t)
			s := openURL(t, url)
			tp, _ := led(t, s)
			copies := shared(upload(t, s, tp, 0, 10), upload(t, s, tp, 10, 20))
			if err := s.KeepCopying(t.Context(), copies[:1], time.Hour); err != nil {
				t.Fatal(err)
			}
			testpg.Exec(t, url, `UPDATE kept_topic SET ends_at = clock_timestamp() - interval '1 second'`)
			giveUp(s)
			if err := s.KeepCopying(t.Context(), copies[1:], time.Hour); err != nil {
				t.Fatal(err)
			}
			wantKafka(t, s.Fork(t.Context(), "late", nil, copies[:1]), kerr.KafkaStorageError)
		})
	}
}

// TestCopiesAreGivenUp: the second segment is merged before it is announced. The command gives up
// the first one, and begins again with what there is by then.
func TestCopiesAreGivenUp(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	tp, _ := led(t, s)
	parts := []metadata.RemoteSegment{upload(t, s, tp, 0, 10), upload(t, s, tp, 10, 20)}
	copies := shared(parts...)
	if err := s.KeepCopying(t.Context(), copies[:1], time.Hour); err != nil {
		t.Fatal(err)
	}
	by := announce(t, s, tp, 0, 20)
	if err := s.ReplaceSegments(t.Context(), tp, 1, 0, segmentIDs(parts...), by, metadata.ReasonMerged); err != nil {
		t.Fatal(err)
	}
	wantKafka(t, s.KeepCopying(t.Context(), copies[1:], time.Hour), kerr.KafkaStorageError)

	if err := s.GiveUpCopies(t.Context(), copies[:1]); err != nil {
		t.Fatal(err)
	}
	again := shared(by...)
	again[0].To.TopicPartition = copies[0].To.TopicPartition
	if err := s.KeepCopying(t.Context(), again, time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := s.Fork(t.Context(), "fork", nil, again); err != nil {
		t.Error(err)
	}
}

// TestManyObjectsAreHeld: more segments are held for a fork than one call looks at. One that nobody
// shares any more goes all the same.
func TestManyObjectsAreHeld(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	testpg.Exec(t, url, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
			leader_epoch, state, uploader) SELECT gen_random_uuid(), '`+tp.TopicID.String()+`', 0, i, i + 1, 0, 1, 1
			FROM generate_series(1, 3000) AS i;
		INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch, state, uploader,
			shares) SELECT gen_random_uuid(), '`+uuid.NewString()+`', 0, base_offset, end_offset, 0, 1, 1, segment_id
			FROM remote_segment;
		UPDATE remote_segment SET state = 2 WHERE shares IS NULL;
		UPDATE remote_segment SET state = 3 WHERE shares IS NOT NULL AND base_offset = 2000`)

	for range 1000 { // where a call begins to look is random
		if gone := toDelete(t, s, time.Hour); len(gone) > 0 {
			if len(gone) > 1 || gone[0].BaseOffset != 2000 {
				t.Errorf("deleted: %+v", gone)
			}
			return
		}
	}
	t.Error("a segment stays that nobody shares")
}

// TestWantedUploads: a leader answers once, and is asked again.
func TestWantedUploads(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t))
	tp, _ := led(t, s)
	for end := int64(10); end < 30; end += 10 {
		if err := s.WantUploads(t.Context(), tp.TopicID, []int32{0, 7}); err != nil {
			t.Fatal(err)
		}
		wanted, err := s.WantedUploads(t.Context())
		if err != nil || !slices.Equal(wanted, []metadata.TopicPartition{tp}) {
			t.Errorf("%v, %v", wanted, err)
		}
		if err := s.PromiseUpload(t.Context(), tp, end, end-1); err != nil {
			t.Fatal(err)
		}
		if wanted, err := s.WantedUploads(t.Context()); err != nil || len(wanted) != 0 {
			t.Errorf("after the answer: %v, %v", wanted, err)
		}
		promised, err := s.PromisedUploads(t.Context(), tp.TopicID)
		if err != nil || !slices.Equal(promised, []postgres.Promise{{End: end, Stable: end - 1}}) {
			t.Errorf("%v, %v", promised, err)
		}
	}

	deleteTopic(t, s, tp.TopicID)
	wantKafka(t, s.WantUploads(t.Context(), tp.TopicID, []int32{0}), kerr.UnknownTopicID)
}

// BenchmarkFork forks a topic of 100,000 segments: 100 TB, if each has 1 GB.
func BenchmarkFork(b *testing.B) {
	const segments, atOnce = 100_000, 2_000
	url := testpg.URL(b)
	s, err := postgres.Open(b.Context(), postgres.Config{URL: url})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	newBroker(1).join(b, s)
	made, err := s.CreateTopics(b.Context(), []metadata.NewTopic{{Name: "flights",
		Assignment: [][]metadata.BrokerID{{1}}}}, false)
	if err != nil || made[0].Err != nil {
		b.Fatal(err, made)
	}
	testpg.Exec(b, url, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
		leader_epoch, state, log_bytes, idx_bytes, uploader) SELECT gen_random_uuid(), '`+made[0].ID.String()+`', 0, i, i + 1,
		0, 1, 1000000000, 1000, 1 FROM generate_series(0, 99999) AS i`)

	var all []metadata.RemoteSegment
	for len(all) < segments {
		page, err := s.LiveSegments(b.Context(), metadata.TopicPartition{TopicID: made[0].ID}, int64(len(all)), 1000)
		if err != nil {
			b.Fatal(err)
		}
		all = append(all, page...)
	}
	for i := 0; b.Loop(); i++ {
		copies := shared(all...)
		for some := range slices.Chunk(copies, atOnce) {
			if err := s.KeepCopying(b.Context(), some, time.Hour); err != nil {
				b.Fatal(err)
			}
		}
		if err := s.Fork(b.Context(), "fork-"+uuid.NewString(), nil, copies[:1]); err != nil {
			b.Fatal(err)
		}
	}
}
