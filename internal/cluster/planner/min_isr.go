package planner

import (
	"slices"
	"time"

	"varve/metadata"
)

// restartWait is how long a partition below min.insync.replicas waits for a broker that may be restarting.
const restartWait = 30 * time.Second

// restoreMinISR replaces the stopped brokers of partitions that have a leader, but too few live
// replicas for acks=all. These do not wait for Input.ReplaceAfter, a rack or a majority of the brokers.
func (c *cluster) restoreMinISR() {
	if c.Mode == Off || c.MinISR == nil {
		return
	}
	spares := c.brokersThat(func(b *broker) bool { return b.isSpare(c.Absences) })
	for _, t := range c.topics {
		minISR := 0 // parsed only for the topics that need it
		for _, p := range t.partitions {
			if t.deleted || p.leader == nil || p.state.ReassigningManually() ||
				!slices.ContainsFunc(p.replicas, (*broker).stopped) {
				continue
			}
			if minISR == 0 {
				minISR = c.MinISR(t.Configs)
			}
			// New replicas do not count: their move ends only when the other stopped brokers are replaced, too.
			live := slices.DeleteFunc(p.state.OriginalReplicas(), func(id metadata.BrokerID) bool {
				return !c.byID[id].live
			})
			if len(live) < min(minISR, len(p.replicas)) {
				c.replaceStopped(p, spares)
			}
		}
	}
}

func (c *cluster) replaceStopped(p *partition, spares []*broker) {
	// A restart brings no new broker, and leaves eligible replicas. A partition that was taken over
	// from the bucket has none.
	maybeRestart := len(p.state.ELR) > 0 && !slices.ContainsFunc(spares, func(b *broker) bool { return !p.has(b) })

	for _, from := range p.replicas {
		if !from.stopped() || c.ReplaceAfterSet && !c.overdue(from) {
			continue
		}
		to := c.bestTarget(p, from, func(b *broker) bool { return b.fits(p, criticalFill) })
		switch a, _ := c.absence(from); {
		case to == nil:
		case maybeRestart && a.Total < restartWait && !c.overdue(from) && !from.Draining:
			c.block(Blocked{TopicPartition: p.state.TopicPartition, Broker: metadata.NoBroker, Reason: DeadBroker,
				Waits: true, Remaining: restartWait - a.Total,
				Why: "below min.insync.replicas: stopped brokers are replaced unless they return in time"})
		case maybeRestart || c.MaxMovesSet:
			c.start(p, from, to, DeadBroker)
		default:
			c.exchange(p, from, to, DeadBroker)
		}
	}
}
