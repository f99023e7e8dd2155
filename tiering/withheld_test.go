package tiering_test

import (
	"strings"
	"testing"
	"time"

	"varve/internal/base/blame"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// withheld are the settings of a topic that uploads nothing.
var withheld = map[string]string{"remote.storage.enable": "false", "retention.ms": "-1"}

// halfFull is what is free on the volume of a stack when withheld segments begin to go.
const halfFull = 1 << 40 / 100 * 50

// expectFirst runs the jobs, and fails unless the disk has the log from first on.
func (s *stack) expectFirst(first int64) {
	s.t.Helper()
	s.runUntil(func() bool { return s.partition.Log().FirstSegment() >= first })
	s.passes(3)
	if got := s.partition.Log().FirstSegment(); got != first {
		s.t.Fatalf("the disk has the log from %d on, want %d", got, first)
	}
}

// TestWithheldRecordsWaitForUploads: retention.bytes removes records of a topic that uploads
// nothing. They stay on the disk, and retention does not count them. The bucket gets them only when
// uploads are switched on, and then all of them, however long later segments have to wait.
func TestWithheldRecordsWaitForUploads(t *testing.T) {
	t.Parallel()
	for name, values := range map[string][2]string{"remote.storage.enable": {"false", "true"},
		"remote.log.copy.disable": {"true", "false"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startUndeleting(t, map[string]string{name: values[0], "retention.bytes": "1500"},
				func(c *tiering.Config) { c.RescueTime = time.Nanosecond })
			s.produceSegments(4)
			s.runUntil(func() bool { return s.partition.Offsets().LogStart >= 20 })
			s.produce(1000)
			s.runUntil(func() bool { return s.partition.Offsets().LogStart >= 30 })
			s.expectFirst(0)
			if start := s.partition.Offsets().LogStart; start != 30 {
				t.Errorf("the log begins at %d", start)
			}
			if n := testpg.Count(t, s.database, `SELECT count(*) FROM remote_segment`); n > 0 {
				t.Fatalf("%d uploads have begun", n)
			}

			s.set(name, values[1])
			s.awaitRestorable(0, 30)
		})
	}
}

// TestWithheldRecordsOutlastAnElection: uploads are switched on right after an election, before any
// pass has looked at the partition in its new epoch. All removed records are uploaded all the same.
func TestWithheldRecordsOutlastAnElection(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, withheld, func(c *tiering.Config) { c.RescueTime = time.Nanosecond })
	s.produceSegments(5)
	s.deleteRecords(1, 30)
	eventually(t, func() bool { return s.partition.Log().LogStart() == 30 })
	s.tier.LimitWithheld(s.partition)

	s.raiseEpochs()
	s.set("remote.storage.enable", "true")
	s.runConcurrently()
	s.awaitRestorable(0, 30)
}

// TestWithheldRecordsGo: they do not stay on the disk at any price.
func TestWithheldRecordsGo(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, change := range map[string]func(s *stack){
		"they have stayed long": func(s *stack) {
			testpg.Exec(s.t, s.database, `DELETE FROM removal`)
			s.undelete.Store(int64(time.Millisecond))
		},
		"they were removed long before the broker started": func(s *stack) {
			testpg.Exec(s.t, s.database, `UPDATE removal SET last_at = last_at - interval '2 hours'`)
		},
		"undelete is off": func(s *stack) { s.undelete.Store(0) },
		"they are damaged": func(s *stack) {
			s.rot(s.partition.Log().Segments()[0])
			_ = s.partition.Log().Verify(0) // it notes the damage
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startUndeleting(t, withheld)
			s.produce(1000)
			s.produce(2000)
			ctx := blame.WithCause(t.Context(), blame.Cause{Who: "alice", Why: "DeleteRecords"})
			if _, err := s.store.RaiseLogStart(ctx, s.partition.Key(), 1, s.partition.LeaderEpoch(), 10); err != nil {
				t.Fatal(err)
			}
			eventually(t, func() bool { return s.partition.Offsets().LogStart == 10 })
			s.expectFirst(0)

			change(s)
			s.expectFirst(10)
		})
	}
}

// TestNothingIsWithheld: a cluster has no bucket, or its disks are to keep nothing.
func TestNothingIsWithheld(t *testing.T) {
	t.Parallel()
	for _, adjust := range []func(*tiering.Config){
		func(c *tiering.Config) { c.Bucket = nil },
		func(c *tiering.Config) { c.WithheldPercent = func() int64 { return 0 } },
	} {
		s := startUndeleting(t, withheld, adjust)
		s.produce(1000)
		s.deleteRecords(1, 10)
		s.expectFirst(10)
	}
}

// TestWithheldRecordsMakeWay: a volume is half full. The oldest removed segments go, as
// many as have to, and the log says so once. When it is nearly full, the rest of them go, and the
// local copy of another topic stays.
func TestWithheldRecordsMakeWay(t *testing.T) {
	t.Parallel()
	var said log
	var s *stack
	s = startUndeleting(t, keepLocal, tellingTo(&said), func(c *tiering.Config) {
		c.Space = func(string) (total, usable int64) {
			return 1 << 40, s.free.Load() - s.partition.Log().Size()
		}
	})
	s.produce(1000)
	tiered := s.partition
	s.awaitLive(1)

	s.create("private", withheld)
	s.produceSegments(4)
	s.deleteRecords(1, 30)
	s.expectFirst(0)
	for _, step := range []struct{ free, first int64 }{{halfFull, 10}, {halfFull, 20}, {1000, 30}} {
		s.free.Store(step.free + s.partition.Log().Size() - 1)
		s.expectFirst(step.first)
	}

	if first := tiered.Log().FirstSegment(); first != 0 {
		t.Errorf("the other topic has its log from %d on", first)
	}
	if n := strings.Count(said.String(), "leave the disk early"); n != 1 {
		t.Errorf("the log has %s", said.String())
	}
}

// TestAFollowerWithholdsWhatTheBucketLacks: uploads were switched off after the first segment. A
// follower drops that one, and keeps the other.
func TestAFollowerWithholdsWhatTheBucketLacks(t *testing.T) {
	t.Parallel()
	s := startUndeleting(t, map[string]string{"remote.log.copy.disable": "true", "retention.ms": "-1",
		"local.retention.ms": "-1"})
	s.produceSegments(2)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.follow()
	s.deleteRecords(2, 20)
	s.expectFirst(10)
}
