package planner

import "slices"

// maxLeaderMoves bounds the changes of a round under Input.MaxMoves. They copy nothing, but clients
// have to follow them.
const maxLeaderMoves = 1000

// A handover makes another replica of p the preferred leader in place of from.
type handover struct {
	p    *partition
	from *broker
}

// balanceLeaders evens out the preferred leaders by reordering replicas, after it has brought them to the racks that
// their topics ask for.
func (c *cluster) balanceLeaders() {
	for _, p := range c.partitions {
		if p.topic.leaderRack == "" || !p.movable() || p.replicas[0].Rack == p.topic.leaderRack {
			continue
		}
		i := slices.IndexFunc(p.replicas, func(b *broker) bool { return b.stays() && b.Rack == p.topic.leaderRack })
		if i < 0 {
			continue
		}
		if c.deferred = c.MaxMoves > 0 && len(c.changed) >= maxLeaderMoves; c.deferred {
			return
		}
		c.exchange(p, p.replicas[0], p.replicas[i], Leaders)
	}
	c.eachUneven(asLeader, c.evenLeaders)
}

// keepsLeaderRack reports whether two brokers may trade places in p without undoing that.
func (p *partition) keepsLeaderRack(from, to *broker) bool {
	rack := p.topic.leaderRack
	return rack == "" || (from.Rack == rack) == (to.Rack == rack)
}

// evenLeaders passes leaderships to the brokers with the fewest, until none can get any.
func (c *cluster) evenLeaders(s *scope) {
	done := make([]bool, len(c.brokers))
	via := make([]handover, len(c.brokers))
	for {
		s.sort()
		i := slices.IndexFunc(s.brokers, func(b *broker) bool { return !done[b.index] })
		if i < 0 {
			return
		}
		lowest := s.brokers[i]

		var to *broker
		clear(via)
		for j := len(s.brokers) - 1; to == nil && s.gap(s.brokers[j], lowest) >= 2; j-- {
			to = s.findChain(s.brokers[j], lowest, via)
		}
		if to == nil {
			for _, b := range s.brokers {
				done[b.index] = done[b.index] || s.gap(b, lowest) <= 0
			}
			continue
		}

		if c.MaxMoves > 0 && len(c.changed) >= maxLeaderMoves {
			c.deferred = true
			return
		}
		for h := via[to.index]; h.p != nil; to, h = h.from, via[h.from.index] {
			c.exchange(h.p, h.from, to, Leaders)
			s.moved(h.p, h.from, to)
		}
	}
}

// findChain searches breadth-first for handovers that lead from start to a broker with as few
// leaderships as lowest: the two may share no partition. It returns that broker, or nil. via records
// how each broker was reached; those that it has already are not searched again.
func (s *scope) findChain(start, lowest *broker, via []handover) *broker {
	if via[start.index].from != nil {
		return nil
	}
	via[start.index].from = start
	for queue := []*broker{start}; len(queue) > 0; queue = queue[1:] {
		from := queue[0]
		for _, p := range s.movable[from.index] {
			for _, to := range p.replicas[1:] {
				if via[to.index].from != nil || !to.stays() || !s.allows(p, from, to) || !p.keepsLeaderRack(from, to) {
					continue
				}
				via[to.index] = handover{p, from}
				if s.gap(to, lowest) <= 0 {
					return to
				}
				queue = append(queue, to)
			}
		}
	}
	return nil
}
