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
	// autoIDWait replaces its default for a broker without node.id, which returns only if its disk does.
	autoIDWait = 2 * time.Minute
)

// Observe returns in.Absences after the controller has watched in.Image for elapsed more. Time in
// which no controller reaches Postgres is never passed in, and so does not count. The result also has
// an entry for each live broker: see addMembers.
func Observe(in Input, elapsed time.Duration) map[metadata.BrokerID]metadata.Absence {
	c := newCluster(in)
	if !slices.ContainsFunc(c.brokers, func(b *broker) bool { return b.live }) {
		return in.Absences // the controller is stopping, and the next one must know who the members were
	}
	paused := c.inDoubt().Why != "" || c.mostlyAbsent() != ""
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
			if paused || c.rackLost(b) {
				a.Counted = 0
			}
		}
		next[b.ID] = a
	}
	c.addMembers(next, elapsed)
	c.findSuccessors(next)
	return next
}

// absence returns that of b, or of its disk if b is live. It is a new one if none is known.
func (c *cluster) absence(b *broker) (a metadata.Absence, known bool) {
	if a, known = c.Absences[b.ID]; known && a.Disk == b.live && a.Successor != b.ID {
		return a, true
	}
	return metadata.Absence{Disk: b.live, Successor: metadata.NoBroker}, false
}

// remaining returns how much longer the cluster waits for b, or for its disk if b is live.
func (c *cluster) remaining(b *broker) time.Duration {
	a, _ := c.absence(b)
	return max(0, c.maxWait(b, a)-a.Counted)
}

// maxWait returns how long absence a of b may last.
func (c *cluster) maxWait(b *broker, a metadata.Absence) time.Duration {
	switch {
	case a.Disk || a.Successor != metadata.NoBroker:
		return min(c.ReplaceAfter, shortWait)
	case b.AutoID && !c.ReplaceAfterSet:
		return min(c.ReplaceAfter, autoIDWait)
	}
	return c.ReplaceAfter
}

// stopped reports whether b was shut down, and has not crashed or lost its network.
func (b *broker) stopped() bool { return b.Fenced && b.InShutdown }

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

// rackLost reports whether b has a rack, in which no broker is live. An automatic broker that was
// stopped is a scale-in, and no outage of its rack.
func (c *cluster) rackLost(b *broker) bool {
	return b.Rack != "" && (!b.AutoID || !b.stopped()) &&
		!slices.ContainsFunc(c.brokers, func(o *broker) bool { return o.live && o.rack == b.rack })
}

// inDoubt returns why the metadata cannot be trusted, so that nothing may start. Why is empty if it can.
func (c *cluster) inDoubt() Blocked {
	out := Blocked{Broker: metadata.NoBroker}
	switch {
	case c.Image.History.Unsettled:
		out.Why, out.Waits = "nothing moves until the brokers have agreed on what Postgres lost in its failover", true
	case c.Image.PendingRestore != nil:
		out.Why = "nothing moves while a restore is pending: accept it with `varve restore accept`"
	}
	return out
}

// mostlyAbsent returns a message if over half the members are absent, and otherwise "". Stopped and
// automatic brokers may be gone for good, so they count only for a while, and until they have a successor.
func (c *cluster) mostlyAbsent() string {
	members := len(c.brokersThat(func(b *broker) bool {
		a, _ := c.absence(b)
		left := (b.stopped() || b.AutoID) && (a.Successor != metadata.NoBroker || a.Total >= c.maxWait(b, a))
		return b.live || !left && !c.gone(b)
	}))
	absent := members - len(c.brokersThat(func(b *broker) bool { return b.live }))
	if 2*absent <= members {
		return ""
	}
	return fmt.Sprintf("nothing moves while %d of %d brokers are absent: start them or new ones, or drain "+
		"those that will not return", absent, members)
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
		out.Reason, out.Why = FailedDisk, fmt.Sprintf("broker %d has lost a log directory, or cannot write to it", b.ID)
	}

	drain := fmt.Sprintf("run `varve cluster drain %d`", b.ID)
	if b.replaceable < b.assigned { // until then, the command refuses
		drain += " once all its partitions have a leader"
	}

	switch {
	case c.Mode == Off:
		out.Why += ", and varve.balance is off: set it to repair, or " + drain
	case c.rackLost(b):
		out.Why += fmt.Sprintf(" with all of rack %q: start a broker there, or %s", b.Rack, drain)
	default:
		out.Waits, out.Remaining = true, c.remaining(b)
		out.Why += ": its replicas are replaced unless it returns in time"
	}
	return out
}
