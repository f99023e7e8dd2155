package planner

import (
	"fmt"
	"slices"

	"varve/metadata"
)

// inLeaderRack reports whether b is in the rack that the topic of p asks for.
func (p *partition) inLeaderRack(b *broker) bool {
	return p.topic.leaderRack != "" && b.Rack == p.topic.leaderRack
}

// missesLeaderRack reports whether p would have no replica in that rack if to had the one of from.
func (p *partition) missesLeaderRack(from, to *broker) bool {
	if p.topic.leaderRack == "" || p.inLeaderRack(to) {
		return false
	}
	return !slices.ContainsFunc(p.replicas, func(b *broker) bool { return b != from && p.inLeaderRack(b) })
}

// leavesLeaderRack reports whether that move would take the last replica out of the rack.
func (p *partition) leavesLeaderRack(from, to *broker) bool {
	return p.inLeaderRack(from) && p.missesLeaderRack(from, to)
}

// enterLeaderRacks gives each partition a replica in the rack that its topic asks for. balanceLeaders makes it lead.
func (c *cluster) enterLeaderRacks() {
	for _, t := range c.topics {
		if t.leaderRack == "" || !c.hasRack(t.leaderRack) {
			continue
		}

		isBlocked := false
		for _, p := range t.partitions {
			if !p.movable() || slices.ContainsFunc(p.replicas, p.inLeaderRack) {
				continue
			}
			from := p.mostCrowded()
			if from == nil {
				from = p.replicas[0]
			}
			to := c.bestTarget(p, from, func(b *broker) bool { return p.inLeaderRack(b) && b.fits(p, c.maxFill) })
			if to == nil {
				isBlocked = true
				continue
			}
			c.start(p, from, to, Leaders)
		}
		if isBlocked {
			c.blockLeaderRack(t, "its brokers are absent, draining, cordoned, full or without the bucket")
		}
	}
}

// explainMissingRacks reports the topics that ask for a rack which no broker has.
func (c *cluster) explainMissingRacks() {
	for _, t := range c.topics {
		if t.leaderRack != "" && !t.deleted && !c.hasRack(t.leaderRack) {
			c.blockLeaderRack(t, "no broker has that broker.rack: correct the setting, or start a broker there")
		}
	}
}

func (c *cluster) hasRack(rack string) bool {
	_, found := c.racks[rack]
	return found
}

func (c *cluster) blockLeaderRack(t *topic, why string) {
	c.block(Blocked{TopicPartition: metadata.TopicPartition{TopicID: t.ID, Partition: -1}, Broker: metadata.NoBroker,
		Reason: Leaders, Why: fmt.Sprintf("varve.leader.rack is %q, but %s", t.leaderRack, why)})
}
