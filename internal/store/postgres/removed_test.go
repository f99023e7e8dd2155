package postgres_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// removedFlights returns a topic whose log begins at offset 15. Of its segments [0, 10), [10, 20)
// and [20, 30) the first one is doomed.
func removedFlights(t *testing.T, s *postgres.Store) (tp metadata.TopicPartition, all []metadata.RemoteSegment) {
	t.Helper()
	tp, _ = led(t, s)
	for base := int64(0); base < 30; base += 10 {
		all = append(all, upload(t, s, tp, base, base+10))
	}
	expiry := metadata.Expiry{TopicPartition: tp, LogStart: 15,
		Doom: []uuid.UUID{all[0].ID}, Reason: metadata.ReasonLogStart}
	if err := s.Expire(t.Context(), 1, expiry); err != nil {
		t.Fatal(err)
	}
	return tp, all
}

// copiesOf returns what is copied to bring back the removed records of a topic.
func copiesOf(t *testing.T, s *postgres.Store, topic metadata.TopicID) (copies []metadata.SegmentCopy) {
	t.Helper()
	removed, err := s.Removed(t.Context(), topic, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	id := uuid.New()
	for _, r := range removed {
		to := r.RemoteSegment
		to.ID = uuid.New()
		to.TopicPartition.TopicID = id
		copies = append(copies, metadata.SegmentCopy{From: r.RemoteSegment, To: to})
	}
	return copies
}

func toDelete(t *testing.T, s *postgres.Store, grace time.Duration) []metadata.RemoteSegment {
	t.Helper()
	doomed, _, err := s.SegmentsToDelete(t.Context(), 0, grace, 10)
	if err != nil {
		t.Fatal(err)
	}
	return doomed
}

// TestRemovedRecordsStay: what retention removes stays in the bucket while it can be brought back.
// A segment that was replaced goes at once.
func TestRemovedRecordsStay(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, all := removedFlights(t, s)
	if err := s.DisownSegments(t.Context(), tp, 1, 0, []uuid.UUID{all[2].ID}, "replaced"); err != nil {
		t.Fatal(err)
	}
	if doomed := toDelete(t, s, time.Hour); len(doomed) != 1 || doomed[0].ID != all[2].ID {
		t.Errorf("to be deleted at once: %+v", doomed)
	}
	totals, err := s.RemovedTotals(t.Context(), time.Hour)
	if err != nil || len(totals) != 1 || totals[0].Topic != "flights" || totals[0].Segments != 1 ||
		totals[0].Bytes != 110 {
		t.Errorf("%+v, %v", totals, err)
	}

	testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour'`)
	if doomed := toDelete(t, s, 2*time.Hour); len(doomed) != 1 || doomed[0].ID != all[0].ID {
		t.Errorf("to be deleted after an hour: %+v", doomed)
	}
}

// claimOfOldBrokers is how brokers of the first release claim segments to delete.
const claimOfOldBrokers = `UPDATE remote_segment
	SET claimed_until = clock_timestamp() + interval '5 minutes', state = 2,
		changed_at = CASE state WHEN 0 THEN clock_timestamp() ELSE changed_at END,
		reason = CASE state WHEN 0 THEN 'upload given up' ELSE reason END
	WHERE segment_id IN (SELECT segment_id FROM remote_segment
		WHERE (state = 2 AND changed_at <= clock_timestamp() - interval '2 minutes' OR state = 0 AND changed_at <= clock_timestamp() - interval '4 hours')
			AND (claimed_until IS NULL OR claimed_until < clock_timestamp())
		ORDER BY claimed_until NULLS FIRST, changed_at LIMIT 500 FOR UPDATE SKIP LOCKED)`

// TestOldBrokersKeepRemovedRecords: in a rolling upgrade, brokers that know no undelete time sweep
// beside those that do. They leave what can be brought back. It goes at once all the same when the
// undelete time is set to 0.
func TestOldBrokersKeepRemovedRecords(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	conn := connect(t, url)
	tp, all := removedFlights(t, s)
	if err := s.DisownSegments(t.Context(), tp, 1, 0, []uuid.UUID{all[2].ID}, "replaced"); err != nil {
		t.Fatal(err)
	}
	exec(t, conn, `UPDATE remote_segment SET changed_at = changed_at - interval '10 minutes'`)

	claimed, err := conn.Exec(t.Context(), claimOfOldBrokers)
	if err != nil || claimed.RowsAffected() != 1 {
		t.Errorf("an old broker deletes %d segments, want the replaced one alone (%v)", claimed.RowsAffected(), err)
	}
	if doomed := toDelete(t, s, time.Hour); len(doomed) > 0 {
		t.Errorf("deleted in their undelete time: %+v", doomed)
	}

	without := openKeeping(t, url, 0)
	if doomed := toDelete(t, without, time.Hour); len(doomed) != 1 || doomed[0].ID != all[0].ID {
		t.Errorf("without an undelete time, to be deleted: %+v", doomed)
	}
	if doomed := toDelete(t, without, time.Hour); len(doomed) > 0 {
		t.Errorf("claimed twice: %+v", doomed)
	}
}

// TestACopyKeepsTheHold: removed records were copied, and the time for that is over. Old brokers
// still leave the originals alone, for the rest of their undelete time.
func TestACopyKeepsTheHold(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	conn := connect(t, url)
	tp, _ := removedFlights(t, s)
	for range 2 {
		if err := s.KeepCopying(t.Context(), copiesOf(t, s, tp.TopicID), 0); err != nil {
			t.Fatal(err)
		}
	}
	exec(t, conn, `UPDATE remote_segment SET changed_at = changed_at - interval '10 minutes'`)
	if claimed, err := conn.Exec(t.Context(), claimOfOldBrokers); err != nil || claimed.RowsAffected() != 0 {
		t.Errorf("an old broker deletes %d segments, %v", claimed.RowsAffected(), err)
	}
}

// TestALaterCopyIsNotBroughtBack: the log begins within a segment of its copy, but the ledger knows
// no removal since its upload. So that segment is not among what can be brought back.
func TestALaterCopyIsNotBroughtBack(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, all := removedFlights(t, s)
	testpg.Exec(t, url, `UPDATE remote_segment SET reason = '`+metadata.CopyOfCompacted+`' WHERE state = 1`)
	if left := copiesOf(t, s, tp.TopicID); len(left) != 1 || left[0].From.ID != all[0].ID {
		t.Errorf("%+v", left)
	}
}

// TestRestoreRecords: removed records come back as another topic, with all of the segment in which
// the log begins. Their time ends while they are copied. Two operators want the same name: one gets
// it, and what the other one has copied goes.
func TestRestoreRecords(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, all := removedFlights(t, s)

	copies := copiesOf(t, s, tp.TopicID)
	others := copiesOf(t, s, tp.TopicID)
	if len(copies) != 2 || copies[0].From.ID != all[0].ID || copies[1].From.ID != all[1].ID {
		t.Fatalf("%+v", copies)
	}
	for _, c := range [][]metadata.SegmentCopy{copies, others} {
		if err := s.KeepCopying(t.Context(), c, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '2 hours' WHERE state = 2`)
	if doomed := toDelete(t, s, time.Hour); len(doomed) > 0 {
		t.Errorf("deleted while they are copied: %+v", doomed)
	}

	if err := s.RestoreRecords(t.Context(), "removed", copies); err != nil {
		t.Fatal(err)
	}
	wantKafka(t, s.RestoreRecords(t.Context(), "removed", others), kerr.TopicAlreadyExists)

	im := snapshot(t, s)
	p := im.ByName["removed"].Partitions[0]
	if p.LogStartOffset != 0 || p.Leader != 1 || p.Recovery != metadata.Recovering || p.LeaderEpoch == 0 {
		t.Errorf("%+v", p)
	}
	if start := im.Partition(tp).LogStartOffset; start != 15 {
		t.Errorf("the log of the topic itself begins at %d", start)
	}
	live, err := s.LiveSegments(t.Context(), p.TopicPartition, 0, 10)
	if err != nil || len(live) != 2 || live[0].LogCRC32C != all[0].LogCRC32C || live[1].EndOffset != 20 {
		t.Errorf("%+v, %v", live, err)
	}

	testpg.Exec(t, url, `UPDATE remote_segment SET changed_at = changed_at - interval '2 hours' WHERE state = 0`)
	testpg.Exec(t, url, `UPDATE history SET settled_at = settled_at - interval '2 hours'`)
	if given := toDelete(t, s, time.Hour); len(given) != 2 {
		t.Errorf("copies that nobody needs: %+v", given)
	}
}

// TestPostgresForgetsRestoredRecords: a standby takes over that does not know the new topic. The
// brokers remember that, but nobody knows its segments. The removed records are still there, and
// come back under another name.
func TestPostgresForgetsRestoredRecords(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := removedFlights(t, s)
	restore := func(name string) {
		t.Helper()
		copies := copiesOf(t, s, tp.TopicID)
		if err := s.KeepCopying(t.Context(), copies, time.Hour); err != nil {
			t.Fatal(err)
		}
		if err := s.RestoreRecords(t.Context(), name, copies); err != nil {
			t.Fatal(err)
		}
	}
	restore("removed")
	memory := snapshot(t, s)

	testpg.Exec(t, url, `DELETE FROM remote_segment s USING topic t WHERE s.topic_id = t.topic_id AND name = 'removed'`)
	testpg.Exec(t, url, `DELETE FROM topic WHERE name = 'removed'; UPDATE meta_version SET v = v - 1;
		UPDATE history SET server = 'standby'`)
	if _, err := s.Testify(t.Context(), metadata.Testimony{By: 1, Memory: memory}); err != nil {
		t.Fatal(err)
	}
	restore("removed-again")

	im := snapshot(t, s)
	if im.ByName["removed"] == nil || im.Partition(tp).LogStartOffset != 15 {
		t.Errorf("the brokers' memory was not taken over: %+v", im.Partition(tp))
	}
	live, err := s.LiveSegments(t.Context(), im.ByName["removed-again"].Partitions[0].TopicPartition, 0, 10)
	if err != nil || len(live) != 2 {
		t.Errorf("%+v, %v", live, err)
	}
}

// TestNothingLeftToCopy: the time of removed records has ended before anybody copies them.
func TestNothingLeftToCopy(t *testing.T) {
	t.Parallel()
	s := openKeeping(t, testpg.URL(t), time.Hour)
	tp, all := removedFlights(t, s)
	copies := copiesOf(t, s, tp.TopicID)
	if err := s.MarkGone(t.Context(), []uuid.UUID{all[0].ID}); err != nil {
		t.Fatal(err)
	}
	wantKafka(t, s.KeepCopying(t.Context(), copies, time.Hour), kerr.KafkaStorageError)
	wantKafka(t, s.RestoreRecords(t.Context(), "removed", copies), kerr.KafkaStorageError)
	if im := snapshot(t, s); im.ByName["removed"] != nil {
		t.Error("there is a topic without its records")
	}
}
