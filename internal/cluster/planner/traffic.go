package planner

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// HotAfter is how long a broker must be hot without a break before traffic moves away from it.
const HotAfter = 10 * time.Minute

const (
	// A broker is hot above hotPercent of the average traffic, if that is minExcess bytes per second
	// more. It is relieved down to coolPercent.
	hotPercent  = 125
	coolPercent = 110
	minExcess   = 1 << 20

	// These bound the search, for each hot broker and round.
	maxSwaps      = 8
	maxPartners   = 8
	maxCandidates = 32
)

// A swap has a hot broker and a cold one trade places in a busy partition and in a quiet one. It
// changes no count for the worse, so the goals before it have nothing to undo.
type swap struct {
	hot, cold   *broker
	busy, quiet *partition
}

// traffic returns the bytes per second that b receives and sends for p, replication included.
func (p *partition) traffic(b *broker) int64 {
	switch {
	case !p.has(b):
		return 0
	case p.replicas[0] == b:
		return p.bytesIn*int64(len(p.replicas)) + p.bytesOut
	}
	return p.bytesIn
}

// balanceTraffic relieves hot brokers, once all else is done and all loads are known.
func (c *cluster) balanceTraffic() {
	brokers := c.brokersThat((*broker).stays)
	unready := func(b *broker) bool { return !b.reported || b.slots.all > 0 }
	if len(c.changed) > 0 || len(brokers) == 0 || slices.ContainsFunc(brokers, unready) {
		return
	}
	traffic := make([]int64, len(c.brokers))
	var total int64
	for _, p := range c.partitions {
		for _, b := range p.replicas {
			traffic[b.index] += p.traffic(b)
			total += p.traffic(b)
		}
	}

	mean := total / int64(len(brokers))
	for _, b := range brokers {
		if traffic[b.index] > max(mean*hotPercent/100, mean+minExcess) {
			c.result.Hot = append(c.result.Hot, b.ID)
			c.cool(b, traffic, mean)
		}
	}
}

// cool swaps partitions of a hot broker, and updates traffic, which is by broker.
func (c *cluster) cool(hot *broker, traffic []int64, mean int64) {
	for n := 0; n < maxSwaps && traffic[hot.index] > mean*coolPercent/100; n++ {
		s, found := c.findSwap(hot, traffic, mean)
		if !found {
			return
		}
		if !c.Hot[hot.ID] {
			c.block(Blocked{Broker: hot.ID, Reason: Traffic, Waits: true, Why: fmt.Sprintf("broker %d has over "+
				"%d%% of the average traffic: partitions move once that has lasted for %.0f minutes",
				hot.ID, hotPercent, HotAfter.Minutes())})
			return
		}

		shed, taken := s.effect()
		traffic[hot.index] -= shed - taken
		traffic[s.cold.index] += shed - taken
		c.exchange(s.busy, hot, s.cold, Traffic)
		c.exchange(s.quiet, s.cold, hot, Traffic)
	}
}

// findSwap returns a good swap with the coldest broker that has one. It prefers those that copy
// nothing.
func (c *cluster) findSwap(hot *broker, traffic []int64, mean int64) (swap, bool) {
	partners := c.brokersThat(func(b *broker) bool { return b.stays() && traffic[b.index] < mean })
	slices.SortStableFunc(partners, func(a, b *broker) int { return cmp.Compare(traffic[a.index], traffic[b.index]) })
	busiest := c.swappable(hot)
	slices.Reverse(busiest)
	busiest = busiest[:min(len(busiest), maxCandidates)]

	for _, cold := range partners[:min(len(partners), maxPartners)] {
		gap := traffic[hot.index] - traffic[cold.index]
		quietest := c.swappable(cold)
		for _, shared := range []bool{true, false} {
			for _, busy := range busiest {
				if busy.has(cold) != shared {
					continue
				}
				for _, quiet := range quietest {
					if s := (swap{hot, cold, busy, quiet}); s.pays(gap, mean) && s.keepsCounts() && c.permits(s) {
						return s, true
					}
				}
			}
		}
	}
	return swap{}, false
}

// swappable returns the partitions of b that a swap may change, the quietest first.
func (c *cluster) swappable(b *broker) []*partition {
	out := slices.DeleteFunc(c.movableOn(b), func(p *partition) bool {
		return p.reason != "" || p.leader != p.replicas[0]
	})
	slices.SortStableFunc(out, func(p, q *partition) int { return cmp.Compare(p.traffic(b), q.traffic(b)) })
	return out
}

// effect returns the traffic that the hot broker sheds, and what it takes in return.
func (s swap) effect() (shed, taken int64) {
	return s.busy.traffic(s.hot) - s.busy.traffic(s.cold), s.quiet.traffic(s.cold) - s.quiet.traffic(s.hot)
}

// pays reports whether s narrows the gap between its brokers by more than noise could: the partitions
// differ twofold, a hundredth of the mean moves, and the brokers do not just trade their problem.
func (s swap) pays(gap, mean int64) bool {
	shed, taken := s.effect()
	return taken >= 0 && shed >= 2*taken && shed-taken > mean/100 && shed-taken <= gap*2/3
}

// keepsCounts reports whether both brokers keep their counts, and no topic gets less even.
func (s swap) keepsCounts() bool {
	for r := range roles {
		passes := s.busy.passes(r, s.hot, s.cold)
		if passes != s.quiet.passes(r, s.cold, s.hot) || s.quiet.passes(r, s.hot, s.cold) {
			return false
		}
		t, u := s.busy.topic, s.quiet.topic
		if passes && t != u && (t.count(r, s.hot) <= t.count(r, s.cold) || u.count(r, s.cold) <= u.count(r, s.hot)) {
			return false
		}
	}
	return true
}

// passes reports whether from has a role for p that to lacks.
func (p *partition) passes(r role, from, to *broker) bool {
	return slices.Contains(p.holders(r), from) && !slices.Contains(p.holders(r), to)
}

// permits reports whether both halves of s can start now. A broker may take part in both, and so
// exceed Input.MaxMoves by one.
func (c *cluster) permits(s swap) bool {
	can := func(p *partition, from, to *broker) bool {
		return p.has(to) || to.receives() && p.rackCost(from, to) <= 0 && to.fits(p, c.maxFill) &&
			c.hasSlot(to, Traffic) && c.hasSlot(p.leader, Traffic)
	}
	return can(s.busy, s.hot, s.cold) && can(s.quiet, s.cold, s.hot) &&
		s.busy.keepsLeaderRack(s.hot, s.cold) && s.quiet.keepsLeaderRack(s.hot, s.cold)
}
