package tiering_test

import (
	"testing"
	"time"

	"varve/tiering"
)

// TestAFollowerKeepsNothingOfASilentTopic: all that the topic has expired, and nothing comes after
// it. The leader's retention seals and deletes its own segments only.
func TestAFollowerKeepsNothingOfASilentTopic(t *testing.T) {
	s := startStack(t, map[string]string{"remote.storage.enable": "false"})
	s.append(1000)
	s.follow()
	s.background(s.tier.Run)
	// as the leader does
	if _, err := s.store.RaiseLogStart(t.Context(), s.partition.Key(), 2, s.partition.LeaderEpoch(), 10); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return s.partition.Log().FirstSegment() == 10 })
}

// TestAFollowerSealsAQuietSegment: else it kept for a week what its leader has uploaded and
// trimmed.
func TestAFollowerSealsAQuietSegment(t *testing.T) {
	s := startStack(t, map[string]string{"varve.upload.max.age.ms": "1", "local.retention.ms": "1",
		"retention.ms": "-1"})
	s.append(1000)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.follow()
	s.background(s.tier.Run)
	eventually(t, func() bool { return s.partition.Log().FirstSegment() == 10 })
	if start := s.partition.Offsets().LogStart; start != 0 {
		t.Errorf("log start %d: trimming deleted history", start)
	}
}

// TestAStoreThatHangsHoldsUpNoFollower: uploads have all their slots for as long as the bucket does
// not answer. What it has already goes from a follower's disk.
func TestAStoreThatHangsHoldsUpNoFollower(t *testing.T) {
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		c.Uploads = 1
		c.IntentGrace = time.Hour
	})
	s.produce(1000)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.follow()
	followed := s.partition
	s.create("others", nil)
	store := &hanging{Bucket: s.bucket.Bucket}
	s.bucket.Bucket = store
	store.hang()
	s.produce(1000)
	s.background(s.tier.Run)
	eventually(t, func() bool { return store.puts.Load() > 0 })
	s.set("local.retention.ms", "1")
	eventually(t, func() bool { return followed.Offsets().LocalStart == 10 })
}
