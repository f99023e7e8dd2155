package balancer

import (
	"slices"
	"time"

	"varve/internal/cluster/planner"
	"varve/metadata"
)

const (
	// stallAfter is how long a move may copy nothing. It spans several load reports.
	stallAfter = 3 * time.Minute
	// diskSettleTime is how long it takes until a removed replica is deleted, and a report shows that.
	diskSettleTime = 3 * time.Minute
)

// progress is what only a series of rounds shows. The zero value is ready for use.
type progress struct {
	moves          map[metadata.TopicPartition]runningMove
	hotSince       map[metadata.BrokerID]time.Time
	disksSettledAt time.Time
}

type runningMove struct {
	replicas              []metadata.BrokerID
	copied                int64
	firstSeen, progressAt time.Time
}

// update takes in the running moves of in, and fills its fields Stalled, DisksSettling and Hot.
func (pr *progress) update(in *planner.Input, now time.Time) {
	before := pr.moves
	pr.moves = map[metadata.TopicPartition]runningMove{}
	in.Stalled = map[metadata.TopicPartition]bool{}
	for _, t := range in.Image.Topics {
		for _, p := range t.Partitions {
			if p.MoveReason == "" {
				continue
			}
			m := before[p.TopicPartition].advance(p, in.Loads, now)
			pr.moves[p.TopicPartition] = m
			if now.Sub(m.progressAt) >= stallAfter {
				in.Stalled[p.TopicPartition] = true
			} else if p.MoveReason == planner.FullDisk {
				pr.disksSettledAt = now.Add(diskSettleTime)
			}
		}
	}
	in.DisksSettling = now.Before(pr.disksSettledAt)

	in.Hot = map[metadata.BrokerID]bool{}
	for id, since := range pr.hotSince {
		in.Hot[id] = now.Sub(since) >= planner.HotAfter
	}
}

// advance returns the move of p as it is now. m is zero if it is new.
func (m runningMove) advance(p *metadata.Partition, loads map[metadata.BrokerID]metadata.BrokerLoad,
	now time.Time) runningMove {
	var copied int64
	for _, id := range p.CatchingUp() {
		copied += loads[id].Partitions[p.TopicPartition].LocalBytes
	}
	if !slices.Equal(m.replicas, p.Replicas) {
		return runningMove{replicas: p.Replicas, copied: copied, firstSeen: now, progressAt: now}
	}
	if copied != m.copied {
		m.copied, m.progressAt = copied, now
	}
	return m
}

// recordHot takes in the brokers that a plan found hot. One that has had its turn waits anew, so that
// the averages of traffic show what the moves did.
func (pr *progress) recordHot(hot []metadata.BrokerID, now time.Time) {
	before := pr.hotSince
	pr.hotSince = map[metadata.BrokerID]time.Time{}
	for _, id := range hot {
		pr.hotSince[id] = now
		if since, ok := before[id]; ok && now.Sub(since) < planner.HotAfter {
			pr.hotSince[id] = since
		}
	}
}
