package planner

import (
	"fmt"
	"slices"
	"time"

	"varve/metadata"
)

const (
	// shortWait caps Input.ReplaceAfter for a broker with a successor, and for a failed disk. A broker
	// that comes back with a new disk claims its replicas within that time.
	shortWait = time.Minute
	// targetWait caps it for the target of a move. A quick restart keeps what was copied.
	targetWait = 30 * time.Second
	// freshRatio is how many times fewer replicas than an absent broker its successor has. It need not
	// be empty: a topic may have been created since it started.
	freshRatio = 10
)

// Observe returns in.Absences after the controller has watched in.Image for elapsed more. Time in
// which no controller reaches Postgres is never passed in, and so does not count.
func Observe(in Input, elapsed time.Duration) map[metadata.BrokerID]metadata.Absence {
	c := newCluster(in)
	paused, _ := c.paused()
	next := map[metadata.BrokerID]metadata.Absence{}
	for _, b := range c.brokers {
		if b.assigned == 0 || b.live && b.failed == 0 {
			continue
		}

		a, known := c.absence(b)
		if known && !c.gone(b) {
			a.Total += elapsed
			a.Counted += elapsed
			// Brokers that went together return one by one. The first must not find the others overdue.
			if paused != "" || c.rackLost(b) {
				a.Counted = 0
			}
		}
		next[b.ID] = a
	}
	c.findSuccessors(next)
	return next
}

// findSuccessors gives each absent broker a fresh one of its rack, if there is one left. A successor
// stays one while it fills up.
func (c *cluster) findSuccessors(absences map[metadata.BrokerID]metadata.Absence) {
	taken := map[metadata.BrokerID]bool{}
	for _, a := range absences {
		taken[a.Successor] = true
	}
	for _, b := range c.brokers {
		a, absent := absences[b.ID]
		if s := c.byID[a.Successor]; !absent || a.Disk || c.gone(b) || s != nil && s.receives() {
			continue
		}

		a.Successor = metadata.NoBroker
		for _, s := range c.brokers {
			fresh := s.assigned*freshRatio < b.assigned || c.Fresh[s.ID] && !b.InShutdown
			if fresh && s.receives() && s.rack == b.rack && !taken[s.ID] {
				a.Successor, taken[s.ID] = s.ID, true
				break
			}
		}
		absences[b.ID] = a
	}
}

// absence returns that of b, or of its disk if b is live. It is a new one if none is known.
func (c *cluster) absence(b *broker) (a metadata.Absence, known bool) {
	if a, known = c.Absences[b.ID]; known && a.Disk == b.live {
		return a, true
	}
	return metadata.Absence{Disk: b.live, Successor: metadata.NoBroker}, false
}

// remaining returns how much longer the cluster waits for b, or for its disk if b is live.
func (c *cluster) remaining(b *broker) time.Duration {
	a, _ := c.absence(b)
	wait := c.ReplaceAfter
	if a.Disk || a.Successor != metadata.NoBroker {
		wait = min(wait, shortWait)
	}
	return max(0, wait-a.Counted)
}

// overdue reports whether the replicas that are missing on b are replaced without a request.
func (c *cluster) overdue(b *broker) bool {
	return c.Mode != Off && c.remaining(b) == 0 && !c.rackLost(b)
}

// gone reports whether b is dead and no longer counts as a member: it is empty, an operator has given
// it up, or all is replaced that can be.
func (c *cluster) gone(b *broker) bool {
	return !b.live && (b.assigned == 0 || b.Draining || b.replaceable == 0 && c.remaining(b) == 0)
}

// awaited reports whether b is absent and expected back.
func (c *cluster) awaited(b *broker) bool { return !b.live && !c.gone(b) && !c.overdue(b) }

func (c *cluster) awaitsBroker() bool { return slices.ContainsFunc(c.brokers, c.awaited) }

// rackLost reports whether b has a rack, in which no broker is live.
func (c *cluster) rackLost(b *broker) bool {
	return b.Rack != "" && !slices.ContainsFunc(c.brokers, func(o *broker) bool { return o.live && o.rack == b.rack })
}

// paused returns why nothing may start, or "", and whether that may pass by itself.
func (c *cluster) paused() (why string, waits bool) {
	members := len(c.brokersThat(func(b *broker) bool { return !c.gone(b) }))
	absent := members - len(c.brokersThat(func(b *broker) bool { return b.live }))
	switch {
	case c.Image.History.Unsettled:
		return "nothing moves until the brokers have agreed on what Postgres lost in its failover", true
	case c.Image.PendingRestore != nil:
		return "nothing moves while a restore is pending: accept it with `varve restore accept`", false
	case 2*absent > members:
		return fmt.Sprintf("nothing moves while %d of %d brokers are absent: start them or new ones, or drain "+
			"those that will not return", absent, members), true
	}
	return "", false
}

// explainWaits reports the missing brokers and disks that are not replaced yet, and the held topics.
func (c *cluster) explainWaits() {
	for _, b := range c.brokers {
		if c.awaited(b) || b.stays() && b.failed > 0 && !c.overdue(b) {
			c.block(c.explainAbsence(b))
		}
	}
	for _, t := range c.topics {
		if left := c.Held[t.ID]; left > 0 && c.Mode == Full && !t.deleted && !t.optedOut() {
			c.block(Blocked{TopicPartition: metadata.TopicPartition{TopicID: t.ID, Partition: -1},
				Broker: metadata.NoBroker, Reason: Replicas, Waits: true, Remaining: left,
				Why: "placed manually, so not balanced for varve.balance.manual.hold.ms; set the topic's " +
					"varve.balance.enable=false to keep it so"})
		}
	}
}

func (c *cluster) explainAbsence(b *broker) Blocked {
	out := Blocked{Broker: b.ID, Reason: DeadBroker, Why: fmt.Sprintf("broker %d is absent", b.ID)}
	if b.live {
		out.Reason, out.Why = FailedDisk, fmt.Sprintf("broker %d has lost a log directory", b.ID)
	}
	switch {
	case c.Mode == Off:
		out.Why += fmt.Sprintf(", and varve.balance is off: set it to repair, or run `varve cluster drain %d`", b.ID)
	case c.rackLost(b):
		out.Why += fmt.Sprintf(" with all of rack %q: start a broker there, or run `varve cluster drain %d`",
			b.Rack, b.ID)
	default:
		out.Waits, out.Remaining = true, c.remaining(b)
		out.Why += ": its replicas are replaced unless it returns in time"
	}
	return out
}
