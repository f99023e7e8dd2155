package planner

import (
	"cmp"
	"fmt"
	"slices"

	"varve/metadata"
)

// repair moves the replicas that have to move, first those of the partitions with the fewest copies.
func (c *cluster) repair() {
	var affected []*partition
	for _, p := range c.partitions {
		if !p.healthy || slices.ContainsFunc(p.replicas, func(b *broker) bool { return b.Draining }) {
			affected = append(affected, p)
		}
	}
	slices.SortStableFunc(affected, func(p, q *partition) int { return len(p.state.ISR) - len(q.state.ISR) })

	for _, p := range affected {
		if p.reason == "" && c.shouldCancel(p) {
			p.cancel, c.deferred = true, true // the next round plans it anew
			c.markChanged(p, TargetLost)
		}
	}
	for _, urgent := range []bool{true, false} {
		for _, p := range affected {
			for _, b := range p.replicas {
				if r := c.mustLeave(p, b); r != "" && isUrgent(r) == urgent && !p.cancel {
					c.replace(p, b, r)
				}
			}
		}
	}
	for _, p := range affected {
		if p.state.Reassigning() && p.reason == "" {
			c.reviewRunning(p)
		}
	}
}

// mustLeave returns why the replica of p on b has to move, or "".
func (c *cluster) mustLeave(p *partition, b *broker) Reason {
	switch {
	case !b.live && (b.Draining || c.overdue(b)):
		return DeadBroker
	case b.live && p.failedOn(b) && (b.Draining || c.overdue(b)):
		return FailedDisk
	case b.Draining:
		return Drain
	case c.targetLost(p, b):
		return p.state.MoveReason
	}
	return ""
}

// targetLost reports whether the planner is moving p to b, where it can no longer go.
func (c *cluster) targetLost(p *partition, b *broker) bool {
	if p.state.MoveReason == "" || !slices.Contains(p.state.Adding, b.ID) {
		return false
	}
	a, _ := c.absence(b)
	return b.Draining || (!b.live || p.failedOn(b)) && a.Total >= min(c.ReplaceAfter, targetWait)
}

// shouldCancel reports whether the move of p has lost a target, and has made no complete copy yet.
func (c *cluster) shouldCancel(p *partition) bool {
	lost := false
	for _, id := range p.state.Adding {
		if slices.Contains(p.state.ISR, id) || slices.Contains(p.state.ELR, id) {
			return false
		}
		lost = lost || p.has(c.byID[id]) && c.targetLost(p, c.byID[id])
	}
	return lost && p.leader != nil
}

// replace moves the replica of p on from to the best broker, or reports why it cannot.
func (c *cluster) replace(p *partition, from *broker, r Reason) {
	why, waits := c.untouchable(p)
	if why == "" {
		to := c.bestTarget(p, from, func(b *broker) bool { return b.fits(p, criticalFill) })
		if why, waits = c.unsuitable(p, from, to, r); why == "" {
			c.start(p, from, to, r)
			return
		}
	}
	c.block(Blocked{TopicPartition: p.state.TopicPartition, Broker: from.ID, Reason: r, Waits: waits, Why: why})
}

// untouchable returns why no replica of p can move, or "".
func (c *cluster) untouchable(p *partition) (why string, waits bool) {
	switch {
	case p.leader == nil && c.byID[p.state.Leader] != nil:
		return "the leader is shutting down, or rebuilding its log", true
	case p.leader == nil && p.state.BucketInSync:
		return "the partition is offline until a broker takes it over from the bucket", false
	case p.leader == nil:
		return "the partition is offline, and this may be its last copy: start a broker that has it, or after a " +
			"crash accept the loss with an unclean election", false
	case p.state.ReassigningManually():
		return "a manual reassignment is running: wait for it, or cancel it", true
	}
	return "", false
}

// unsuitable returns why the best target, which is nil if there is none, is not good enough, or "".
func (c *cluster) unsuitable(p *partition, from, to *broker, r Reason) (why string, waits bool) {
	if to != nil && p.rackCost(from, to) <= 0 {
		return "", false
	}
	better := c.brokersThat(func(b *broker) bool {
		return !b.Draining && !p.has(b) && (to == nil || p.rackCost(from, b) <= 0)
	})
	for _, b := range better {
		// A lost copy does not wait for a lost rack.
		if c.awaited(b) && (to == nil || !isUrgent(r) || !c.rackLost(b)) {
			return fmt.Sprintf("broker %d should take the replica, and is absent", b.ID), true
		}
	}
	for _, b := range better {
		// A lost copy adds nothing to the spread, so any rack is better than none.
		if b.live && (to == nil || !isUrgent(r)) {
			return fmt.Sprintf("broker %d should take the replica, but is cordoned, full or not copying: "+
				"correct that, or add a broker", b.ID), false
		}
	}
	if to == nil {
		return fmt.Sprintf("too few brokers are left for replication factor %d: add a broker", len(p.replicas)), false
	}
	return "", false // the operator gives up the rack
}

// bestTarget returns the best of the allowed brokers for the replica of p on from, or nil. It goes by
// the order of the goals, so that they need not move the replica again.
func (c *cluster) bestTarget(p *partition, from *broker, allowed func(*broker) bool) (best *broker) {
	var bestCost [5]int
	for _, b := range c.brokers {
		if !b.receives() || p.has(b) || !allowed(b) || p.failedOn(b) {
			continue
		}
		cost := [...]int{p.rackCost(from, b), 0, 0, p.topic.count(asReplica, b), b.count[asReplica]}
		if !b.fits(p, c.maxFill) {
			cost[1] = 1
		}
		if p.missesLeaderRack(from, b) {
			cost[2] = 1
		}
		if best == nil || slices.Compare(cost[:], bestCost[:]) < 0 {
			best, bestCost = b, cost
		}
	}
	return best
}

// reviewRunning reports what keeps a reassignment from finishing, or gets it going again.
func (c *cluster) reviewRunning(p *partition) {
	s := p.state
	if len(s.Removing) == 0 {
		return
	}
	// Removing also has the targets that were given up.
	isOriginal := func(id metadata.BrokerID) bool { return !slices.Contains(s.Adding, id) }
	source := c.byID[s.Removing[max(0, slices.IndexFunc(s.Removing, isOriginal))]]
	blocked := Blocked{TopicPartition: s.TopicPartition, Broker: source.ID,
		Reason: cmp.Or(s.MoveReason, c.mustLeave(p, source))}
	missing := slices.IndexFunc(p.replicas, func(b *broker) bool { return !b.live || p.failedOn(b) })

	switch {
	case blocked.Reason == "":
		return
	case p.leader == nil:
		blocked.Why, blocked.Waits = c.untouchable(p)
	case missing >= 0:
		blocked.Waits = true
		blocked.Why = fmt.Sprintf("the move finishes when the replica on broker %d is back or replaced",
			p.replicas[missing].ID)
	case c.Stalled[s.TopicPartition] && s.MoveReason != "" && !c.redirect(p, source):
		blocked.Why = fmt.Sprintf("the move makes no progress: see the logs of brokers %v", s.CatchingUp())
	default:
		return
	}
	c.block(blocked)
}

// redirect gives a stalled move another target if its source has to go. It does so once: if that one
// stalls too, the cause is not the target.
func (c *cluster) redirect(p *partition, source *broker) bool {
	s := p.state
	r := c.mustLeave(p, source)
	if r == "" || len(s.CatchingUp()) == 0 {
		return false
	}
	for _, id := range s.Adding {
		if slices.Contains(s.Removing, id) {
			return false
		}
	}
	from := c.byID[s.CatchingUp()[0]]
	to := c.bestTarget(p, from, func(b *broker) bool { return p.rackCost(from, b) <= 0 && b.fits(p, criticalFill) })
	return to != nil && c.start(p, from, to, r)
}
