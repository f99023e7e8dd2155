package tiering_test

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"varve/internal/base/blame"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// startUndeleting starts a stack in which removed records can be restored for an hour.
func startUndeleting(t *testing.T, set map[string]string, adjust ...func(*tiering.Config)) *stack {
	t.Helper()
	s := startStack(t, set, adjust...)
	s.undelete.Store(int64(time.Hour))
	return s
}

// deleteRecords raises the log start as the leader does for a client.
func (s *stack) deleteRecords(leader metadata.BrokerID, offset int64) {
	s.t.Helper()
	_, err := s.store.RaiseLogStart(s.t.Context(), s.partition.Key(), leader, s.partition.LeaderEpoch(), offset)
	must(s.t, err)
	eventually(s.t, func() bool { return s.partition.Offsets().LogStart == offset })
}

// awaitRestorable waits until nothing below end is live or on the disk. Then the bucket has to have
// each offset from from on exactly once.
func (s *stack) awaitRestorable(from, end int64) {
	s.t.Helper()
	s.runUntil(func() bool {
		if s.partition.Log().FirstSegment() < end {
			return false
		}
		live := s.live()
		return len(live) == 0 || live[0].BaseOffset >= end
	})

	removed, err := s.store.Removed(s.t.Context(), s.partition.Key().TopicID, time.Hour)
	must(s.t, err)
	for _, r := range removed {
		if r.BaseOffset != from {
			s.t.Fatalf("a removed segment begins at %d, want %d", r.BaseOffset, from)
		}
		from = r.EndOffset
	}
	if from != end {
		s.t.Fatalf("the bucket has removed records up to %d, want %d", from, end)
	}
}

// TestRecordsRemovedBeforeTheirUpload: a client deletes all records while none is in the bucket,
// some of them in the active segment. They are uploaded all the same, and so are later ones.
func TestRecordsRemovedBeforeTheirUpload(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, keepLocal)
	s.produceSegments(2)
	s.append(1000)
	s.deleteRecords(1, 30)
	s.runConcurrently()
	s.awaitRestorable(0, 30)

	s.produce(1000)
	eventually(t, func() bool { live := s.live(); return len(live) == 1 && live[0].BaseOffset == 30 })
}

// TestRetentionOvertakesAnUpload: a wrong retention.ms removes records while the bucket does not
// answer. Clients see that at once, the records wait on the disk, and the ledger has the reason.
func TestRetentionOvertakesAnUpload(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, map[string]string{"retention.ms": "1"})
	goOn := s.hang()
	s.produce(1000)
	s.append(1000)
	s.runUntil(func() bool { return s.partition.Offsets().LogStart == 20 })
	s.passes(3)

	goOn()
	s.awaitRestorable(0, 20)
	ledger, err := s.store.LedgerOf(t.Context(), "events")
	want := blame.Cause{Who: "broker 1", Why: metadata.ReasonAge}
	if err != nil || len(ledger) != 1 || ledger[0].Cause != want || ledger[0].EndOffset != 20 {
		t.Errorf("the ledger has %+v, %v", ledger, err)
	}
}

// TestWhatAnEarlierLeaderHasRescued: the first segment was uploaded and doomed before this broker
// began to work. It does not come to the bucket twice.
func TestWhatAnEarlierLeaderHasRescued(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, keepLocal)
	s.produceSegments(2)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.deleteRecords(1, 20)
	testpg.Exec(t, s.database, `UPDATE remote_segment SET state = 2, reason = 'log start'`)
	s.awaitRestorable(0, 20)
}

// TestAFollowerKeepsRemovedRecords: it may have to lead before they are uploaded. It drops those
// that the leader has uploaded.
func TestAFollowerKeepsRemovedRecords(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, keepLocal)
	s.produceSegments(2)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.follow()
	s.deleteRecords(2, 20)
	s.runUntil(func() bool { return s.partition.Log().FirstSegment() >= 10 })
	s.passes(3)
	if first := s.partition.Log().FirstSegment(); first != 10 {
		t.Errorf("the follower's disk has the log from %d on, and the bucket up to 10", first)
	}
}

// TestRemovedRecordsAreGivenUp: they do not stay on the disk at any price while the bucket is away.
func TestRemovedRecordsAreGivenUp(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *stack){
		"the disk is nearly full": func(s *stack) { s.free.Store(0) },
		"they have waited long":   func(s *stack) { s.undelete.Store(int64(time.Millisecond)) },
		"undelete is off":         func(s *stack) { s.undelete.Store(0) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startUndeleting(t, keepLocal)
			s.hang()
			s.produceSegments(2)
			s.deleteRecords(1, 10)
			s.passes(3)
			if first := s.partition.Log().FirstSegment(); first != 0 {
				t.Fatalf("the disk has the log from %d on, and the bucket nothing", first)
			}

			change(s)
			s.runUntil(func() bool { return s.partition.Log().FirstSegment() == 10 })
		})
	}
}

// TestADamagedRemovedSegmentHoldsUpNothing: nobody repairs what clients cannot read any more.
func TestADamagedRemovedSegmentHoldsUpNothing(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, keepLocal)
	s.produceSegments(2)
	s.rot(s.partition.Log().Segments()[0])
	s.deleteRecords(1, 20)
	s.awaitRestorable(10, 20)
}

// TestADisplacedRemovedBatchHoldsUpNothing: no checksum covers the offset of a batch.
func TestADisplacedRemovedBatchHoldsUpNothing(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, keepLocal)
	s.produceSegments(2)
	path, data := s.rot(s.partition.Log().Segments()[0])
	data[7] = 5 // the last byte of the base offset
	must(t, os.WriteFile(path, data, 0o600))

	s.deleteRecords(1, 20)
	s.awaitRestorable(10, 20)
}

// TestANewEpochForgetsWhatWasRescued: Postgres fails over, and loses an upload. The records are
// removed before the leader has noticed that. It uploads them again.
func TestANewEpochForgetsWhatWasRescued(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, keepLocal)
	s.produce(1000)
	s.runUntil(func() bool { return s.tier.TieredEnd(s.partition.Key()) == 10 })

	testpg.Exec(t, s.database, `DELETE FROM remote_segment`)
	s.raiseEpochs()
	s.deleteRecords(1, 10)
	s.awaitRestorable(0, 10)
}

// TestRemovedRecordsWaitForTheStandby: a standby of Postgres that takes over may not know of their
// upload. Only a full disk does not wait.
func TestRemovedRecordsWaitForTheStandby(t *testing.T) {
	t.Parallel()
	start := func(lag time.Duration) *stack {
		s := startUndeleting(t, keepLocal, func(c *tiering.Config) { c.StandbyLag = lag })
		s.produce(1000)
		s.deleteRecords(1, 10)
		return s
	}
	start(50*time.Millisecond).awaitRestorable(0, 10)

	s := start(time.Hour)
	s.runUntil(func() bool {
		return testpg.Count(t, s.database, `SELECT count(*) FROM remote_segment WHERE state = 2`) == 1
	})
	s.passes(3)
	if first := s.partition.Log().FirstSegment(); first != 0 {
		t.Fatalf("the disk has the log from %d on right after the upload", first)
	}
	s.free.Store(0)
	s.awaitRestorable(0, 10)
}

// TestRemovedRecordsDoNotStarveReadableOnes: the time for three removed segments is over after the
// first one. The leader gives up the others, says so, and uploads what clients can read.
func TestRemovedRecordsDoNotStarveReadableOnes(t *testing.T) {
	t.Parallel()
	var said log
	s := startUndeleting(t, keepLocal, func(c *tiering.Config) {
		c.RescueTime = time.Nanosecond
		c.Logger = slog.New(slog.NewTextHandler(&said, nil))
	})
	s.produceSegments(4)
	s.deleteRecords(1, 30)
	s.runUntil(func() bool { live := s.live(); return len(live) == 1 && live[0].BaseOffset == 30 })
	s.awaitRestorable(0, 10)

	if !strings.Contains(said.String(), "they hold up the upload") {
		t.Errorf("the log has %s", said.String())
	}
}
