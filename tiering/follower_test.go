package tiering_test

import (
	"testing"

	"varve/tiering"
)

// TestAFollowerKeepsNothingOfASilentTopic: all that the topic has expired, and nothing comes after
// it. The leader's retention seals and deletes its own segments only.
func TestAFollowerKeepsNothingOfASilentTopic(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"remote.storage.enable": "false"})
	s.append(1000)
	s.follow()
	// as the leader does
	if _, err := s.store.RaiseLogStart(t.Context(), s.partition.Key(), 2, s.partition.LeaderEpoch(), 10); err != nil {
		t.Fatal(err)
	}
	s.runUntil(func() bool { return s.partition.Log().FirstSegment() == 10 })
}

// TestAFollowerSealsAQuietSegment: else it kept for a week what its leader has uploaded and
// trimmed.
func TestAFollowerSealsAQuietSegment(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"varve.upload.max.age.ms": "1", "local.retention.ms": "1",
		"retention.ms": "-1"})
	s.append(1000)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.follow()
	s.runUntil(func() bool { return s.partition.Log().FirstSegment() == 10 })
	if start := s.partition.Offsets().LogStart; start != 0 {
		t.Errorf("log start %d: trimming deleted history", start)
	}
}

// TestAStoreThatHangsHoldsUpNoFollower: uploads have all their slots for as long as the bucket does
// not answer. What it has already goes from a follower's disk.
func TestAStoreThatHangsHoldsUpNoFollower(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal, func(c *tiering.Config) { c.Uploads = 1 })
	s.produce(1000)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.follow()
	followed := s.partition
	s.create("others", nil)
	s.hang()
	s.produce(1000)
	s.runConcurrently()
	eventually(t, func() bool { return s.slow.puts.Load() > 0 })
	s.set("local.retention.ms", "1")
	eventually(t, func() bool { return followed.Offsets().LocalStart == 10 })
}
