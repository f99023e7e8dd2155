package planner

import "slices"

// balanceReplicas evens out the number of replicas, as far as racks and disks allow.
func (c *cluster) balanceReplicas() { c.eachUneven(asReplica, c.evenReplicas) }

// evenReplicas gives the broker with the fewest replicas one of the broker with the most, until none
// can get any.
func (c *cluster) evenReplicas(s *scope) {
	total := 0
	for _, b := range s.brokers {
		total += s.level[b.index]
	}
	done := make([]bool, len(c.brokers))
	closed := make([]bool, len(c.brokers)*len(c.racks))
	waiting := false

	s.sort()
	for {
		i := slices.IndexFunc(s.brokers, func(b *broker) bool { return !done[b.index] && b.receives() })
		// While an emptier broker waits for slots, others get only what they will keep.
		if i < 0 || waiting && s.level[s.brokers[i].index] >= total/len(s.brokers) {
			return
		}

		to := s.brokers[i]
		p, from := c.findReplica(s, to, closed[to.rack*len(c.brokers):])
		if p != nil && c.start(p, from, to, Replicas) {
			s.moved(p, from, to)
			s.sort()
			continue
		}
		done[to.index] = true
		waiting = waiting || p != nil
	}
}

// findReplica returns a replica that should move to a broker, or nil. It prefers one whose leader has
// a slot. closed caches, by broker, that rules on racks keep all its replicas out of that broker's rack.
func (c *cluster) findReplica(s *scope, to *broker, closed []bool) (found *partition, from *broker) {
	for i := len(s.brokers) - 1; found == nil && s.gap(s.brokers[i], to) >= 2; i-- {
		from = s.brokers[i]
		if closed[from.index] {
			continue
		}
		closed[from.index] = true
		for _, p := range s.movable[from.index] {
			if p.rackCost(from, to) > 0 || p.leavesLeaderRack(from, to) {
				continue
			}
			closed[from.index] = false
			if p.has(to) || !to.fits(p, c.maxFill) || !s.allows(p, from, to) {
				continue
			}
			if found = p; c.hasSlot(p.leader, Replicas) {
				break
			}
		}
	}
	return found, from
}
