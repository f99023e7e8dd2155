package planner

import "slices"

// rackCost returns with how many more replicas of p the one on from would share its rack on to. Above
// 0 the spread shrinks, and below 0 it grows.
func (p *partition) rackCost(from, to *broker) int {
	return p.othersInRack(from, to.rack) - p.othersInRack(from, from.rack)
}

func (p *partition) othersInRack(self *broker, rack int) (n int) {
	for _, b := range p.replicas {
		if b != self && b.rack == rack {
			n++
		}
	}
	return n
}

// spreadRacks moves replicas out of racks that have more of a partition than they need to.
func (c *cluster) spreadRacks() {
	// While a rolling restart introduces racks, the first broker with one would get every partition.
	if slices.ContainsFunc(c.brokers, func(b *broker) bool { return b.stays() && b.Rack == "" }) {
		return
	}
	onePerRack := c.brokersThat((*broker).receives)
	slices.SortFunc(onePerRack, func(a, b *broker) int { return a.rack - b.rack })
	onePerRack = slices.CompactFunc(onePerRack, func(a, b *broker) bool { return a.rack == b.rack })

	for _, p := range c.partitions {
		for p.movable() {
			from := p.mostCrowded()
			spreads := func(b *broker) bool { return p.rackCost(from, b) < 0 }
			if from == nil || !slices.ContainsFunc(onePerRack, spreads) {
				break
			}
			to := c.bestTarget(p, from, func(b *broker) bool { return spreads(b) && b.fits(p, c.maxFill) })
			if to == nil || !c.start(p, from, to, RackSpread) {
				break
			}
		}
	}
}

// mostCrowded returns the busiest broker in the rack with most replicas of p, and nil if no two share
// a rack.
func (p *partition) mostCrowded() (worst *broker) {
	var worstCost [3]int
	for _, b := range p.replicas {
		if others := p.othersInRack(b, b.rack); others > 0 {
			cost := [...]int{others, p.topic.count(asReplica, b), b.count[asReplica]}
			if slices.Compare(cost[:], worstCost[:]) >= 0 {
				worst, worstCost = b, cost
			}
		}
	}
	return worst
}
