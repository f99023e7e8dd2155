package txn

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// TestSuccessorWaitsForMarkers: whatever has ended the predecessor's transaction, a leader that
// lacks the marker would acknowledge its batches.
func TestSuccessorWaitsForMarkers(t *testing.T) {
	for name, before := range map[string]func(s *stage, old metadata.Producer){
		"the successor aborts it": func(*stage, metadata.Producer) {},
		"it has timed out": func(s *stage, _ metadata.Producer) {
			s.now = s.now.Add(time.Minute)
			s.send(tick{})
		},
		"it is committed":        func(s *stage, old metadata.Producer) { s.finish(old, true, false) },
		"another one aborted it": func(s *stage, _ metadata.Producer) { s.askToInitialize(noID) },
		"the coordinator is new": func(s *stage, _ metadata.Producer) {
			s.machine = restore(s.postgres, s.now, expiry, s.moment())
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			old := s.initialize(noID).value
			s.add(implied, old, p0, p1)
			before(s, old)

			reply := s.askToInitialize(noID)
			want(t, "waits without markers", heard(reply).waits, true)
			s.send(delivered{s.delivered[0].Producer, []metadata.TopicPartition{p0}})
			want(t, "waits with one of two", heard(reply).waits, true)
			s.takeMarkers()
			want(t, "with both", heard(reply), outcome[metadata.Producer]{value: s.postgres.Producer})
		})
	}
}

// TestSuccessorAndAnOfflinePartition: the successor is told to ask again for as long as a marker
// cannot be written, also by the next coordinator. The predecessor is fenced from the first request on.
func TestSuccessorAndAnOfflinePartition(t *testing.T) {
	for name, isSame := range map[string]bool{"another process": false, "the same process": true} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t)
			old := s.initialize(noID).value
			s.add(implied, old, p0)
			known := noID
			if isSame {
				known = old
			}

			for range 3 {
				reply := s.askToInitialize(known)
				want(t, "commit of the predecessor", s.finish(old, true, true).err, kerr.ProducerFenced)
				s.now = s.now.Add(markerPatience)
				s.send(tick{})
				want(t, "answer", heard(reply).err, kerr.ConcurrentTransactions)
				s.machine = restore(s.postgres, s.now, expiry, s.moment())
			}
			got := s.initialize(known)
			want(t, "when the partition is back", got, outcome[metadata.Producer]{value: s.postgres.Producer})
		})
	}
}

// TestSuccessorAndADeletedTopic: nobody writes to a deleted topic, so the successor does not wait
// for its marker. The marker stays due.
func TestSuccessorAndADeletedTopic(t *testing.T) {
	s := newStage(t)
	s.add(implied, s.initialize(noID).value, p0)
	reply := s.askToInitialize(noID)
	want(t, "waits while the topic exists", heard(reply).waits, true)
	s.send(inDeletedTopics{[]metadata.TopicPartition{p0}})
	want(t, "when it is deleted", heard(reply), outcome[metadata.Producer]{value: s.postgres.Producer})
	want(t, "decisions in the row", len(s.postgres.Decisions), 1)
}

// TestTwoSuccessors: two clients wait for the same marker. Only the later one gets the epoch in force.
func TestTwoSuccessors(t *testing.T) {
	s := newStage(t)
	s.add(implied, s.initialize(noID).value, p0)
	first, second := s.askToInitialize(noID), s.askToInitialize(noID)
	s.takeMarkers()
	want(t, "the first", s.add(implied, heard(first).value, p0).err, kerr.ProducerFenced)
	want(t, "the second", s.add(implied, heard(second).value, p0), outcome[struct{}]{})
}
