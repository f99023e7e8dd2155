package planner

import (
	"slices"
	"time"

	"varve/metadata"
)

const (
	// spareTime is how long a new broker counts as spare capacity. If none has left by then, the cluster
	// has grown.
	spareTime = 15 * time.Minute
	// freshRatio is how many times fewer replicas than an absent broker make any broker a spare.
	freshRatio = 10
)

// addMembers gives each live broker without an absence an entry that names itself as the successor.
// Its Total is the time since it joined, up to spareTime. So any controller can tell new brokers, also
// when balancing or an election has filled them.
func (c *cluster) addMembers(next map[metadata.BrokerID]metadata.Absence, elapsed time.Duration) {
	if len(c.partitions) == 0 {
		return // the cluster is still forming
	}
	listed := false // not after a hearing, a restore, or a controller of an older release
	used := map[metadata.BrokerID]bool{}
	for id, a := range c.Absences {
		if b := c.byID[id]; a.Successor == id {
			listed = true
		} else if b == nil || c.gone(b) {
			used[a.Successor] = true
		}
	}

	for _, b := range c.brokers {
		if _, absent := next[b.ID]; absent || !b.live {
			continue
		}
		age := spareTime
		switch a, known := c.Absences[b.ID]; {
		case b.assigned == 0 || listed && !known:
			age = 0
		case known && a.Successor != b.ID && c.byID[a.Successor] != nil && !c.byID[a.Successor].isSpare(c.Absences):
			age = 0 // another broker has taken its place, so it returns as additional capacity
		case known && a.Successor == b.ID && !used[b.ID]:
			age = min(a.Total+elapsed, spareTime)
		}
		next[b.ID] = metadata.Absence{Total: age, Successor: b.ID}
	}
}

// isSpare reports whether b has joined lately, and has replaced no broker yet.
func (b *broker) isSpare(absences map[metadata.BrokerID]metadata.Absence) bool {
	a, known := absences[b.ID]
	return known && b.live && a.Successor == b.ID && a.Total < spareTime
}

// findSuccessors gives each absent broker a spare one of its rack, if there is one left: the rack then
// has the capacity that it had before, in whichever order the two came and went.
func (c *cluster) findSuccessors(absences map[metadata.BrokerID]metadata.Absence) {
	taken := map[metadata.BrokerID]bool{}
	for id, a := range absences {
		if a.Successor != id {
			taken[a.Successor] = true
		}
	}
	for _, b := range c.brokers {
		a := absences[b.ID]
		if s := c.byID[a.Successor]; b.live || c.gone(b) || s != nil && s.receives() {
			continue
		}

		a.Successor = metadata.NoBroker
		if i := slices.IndexFunc(c.brokers, func(s *broker) bool {
			return (s.isSpare(absences) || s.assigned*freshRatio < b.assigned) &&
				s.receives() && s.rack == b.rack && !taken[s.ID]
		}); i >= 0 {
			a.Successor = c.brokers[i].ID
			taken[a.Successor] = true
		}
		absences[b.ID] = a
	}
}
