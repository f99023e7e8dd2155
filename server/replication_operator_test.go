package server

import (
	"maps"
	"testing"

	"varve/metadata"
)

// TestAThrottleThatIsTakenAway: what was copied at a rate that was set too low is not paid for any
// more.
func TestAThrottleThatIsTakenAway(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"leader", "follower"} {
		t.Run(side, func(t *testing.T) {
			// eight minutes for each answer
			m := newMiniature(t, 2, map[string]string{side + ".replication.throttled.rate": "100",
				"replica.fetch.max.bytes": "50000"})
			id := m.create("t", 1, map[string]string{side + ".replication.throttled.replicas": "*"}, 1)
			p := m.leader(id, 0)
			value := string(make([]byte, 10_000))
			for range 20 {
				acked(t, p, produce(t, p, value))
			}

			// The follower has one answer, which it pays for longer than the test runs.
			m.change("t", func(q *metadata.Partition) {
				q.Replicas = []metadata.BrokerID{1, 2}
				q.Dirs = make([]metadata.DirID, 2)
				q.PartitionEpoch++
			})
			follower := m.partition(2, id, 0)
			eventually(t, "the first answer", func() bool { return follower.Log().End() > 0 })

			// Nobody changes the partition: the brokers hear of the topic's settings with the next
			// image.
			m.mu.Lock()
			next := *m.mu.im
			next.Topics = maps.Clone(next.Topics)
			free := *next.Topics[id]
			free.Configs = nil
			next.Topics[id] = &free
			m.mu.im = &next
			m.mu.Unlock()
			m.change("t", func(*metadata.Partition) {})
			sameLogs(t, p, follower)
		})
	}
}

// TestABrokerThatStopsCopiesOnlyWhatNeedsIt: it leaves the ISR of what others can lead, and goes on
// with the rest until it ends.
func TestABrokerThatStopsCopiesOnlyWhatNeedsIt(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, nil)
	left := m.create("left", 1, nil, 1, 2, 3)
	kept := m.create("kept", 1, nil, 1, 2)
	p := m.leader(left, 0)
	q := m.leader(kept, 0)
	replica := m.partition(2, left, 0)
	acked(t, p, produce(t, p, "x"))

	m.mu.Lock()
	next := *m.mu.im
	next.Brokers = maps.Clone(next.Brokers)
	stopping := *next.Brokers[2]
	stopping.InShutdown = true
	next.Brokers[2] = &stopping
	m.mu.im = &next
	m.mu.Unlock()
	m.change("left", func(s *metadata.Partition) {
		s.ISR = []metadata.BrokerID{1, 3}
		s.PartitionEpoch++
	})

	eventually(t, "a record that it does not copy", func() bool {
		end := produce(t, p, "y")
		acked(t, p, end)
		acked(t, q, produce(t, q, "z")) // with what it is sent before, or at the same time
		return replica.Log().End() < end
	})
}
