package replica

import (
	"fmt"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// simChecker knows every record that clients were told of, and finds the first thing that must not
// be:
//
//   - a client is shown another record at an offset, by whichever leader or follower;
//   - a later leader lacks one;
//   - a replica lacks one that could be elected without loss.
type simChecker struct {
	w     *simWorld
	facts []simFact // by offset
	wrong string    // the first violation, "": none

	// After a failover of Postgres, brokers that were away when the others agreed on its history
	// may know of changes that count. Until they have come back, a replica that lacks records may
	// be taken for one in sync, though it can commit nothing. If the others had committed without
	// them, that is a loss, and is admitted: then there is nothing left to check but that the
	// cluster comes back.
	doubted  string // what went wrong meanwhile
	admitted bool

	// An unclean election gives up what the new leader does not have. Who still leads or follows in
	// an earlier leader epoch shows what is not there any more.
	unclean  int32 // the leader epoch that the last one began, 0: none
	givingUp bool  // its leader has yet to take that up

	stable int64 // how far readers of committed records were let
}

// simFact is a record that a client was told of: by a broker, in a leader epoch.
type simFact struct {
	record simRecord
	epoch  int32
	by     metadata.BrokerID
}

func (f simFact) String() string {
	return fmt.Sprintf("record %d, which broker %d showed in epoch %d", f.record.id, f.by, f.epoch)
}

// lost notes that records are lost, or may be.
func (c *simChecker) lost(format string, args ...any) {
	switch {
	case c.wrong != "" || c.doubted != "" || c.admitted:
	case c.w.postgres.inDoubt():
		c.doubted = fmt.Sprintf(format, args...)
		c.w.tell("WRONG, unless a broker comes back and says that this is lost: %s", c.doubted)
	default:
		c.fail(format, args...)
	}
}

func (c *simChecker) fail(format string, args ...any) {
	if c.wrong == "" {
		c.wrong = fmt.Sprintf(format, args...)
		c.w.tell("WRONG: %s", c.wrong)
	}
}

// judge is for the end, when every broker is back.
func (c *simChecker) judge(healthy bool) {
	if c.doubted != "" && !c.admitted {
		c.fail("nobody says that this is lost: %s", c.doubted)
	}
	now := c.w.postgres.now()
	if c.admitted && now.partition.Leader == metadata.NoBroker {
		// its only replica may have removed its log, as it had been told in the history that is
		// lost: that takes an unclean election
		return
	}
	if p := now.partition; c.w.setup.trouble == machinesVanish && !c.w.setup.strict && !p.BucketInSync &&
		p.Leader == metadata.NoBroker {
		return // its disks have vanished in a fallback, and everybody sees that
	}
	if !healthy {
		c.fail("all faults are over, and the partition does not come back: %s", now)
		return
	}
	if leader := c.w.hostOf(now.brokers[now.partition.Leader]).process; !c.blind() && c.wrong == "" &&
		!c.hasAll(leader.disk.log) {
		c.fail("all faults are over, and the leader has lost what clients were told of: %s", leader.disk.log)
	}
}

// blind reports whether what clients were told says nothing any more.
func (c *simChecker) blind() bool { return c.doubted != "" || c.admitted }

// visible notes what consumers can read from a process now that its high watermark has moved.
func (c *simChecker) visible(p *simProcess) {
	// a follower shows what was given up until it has asked the new leader
	if c.blind() || c.givingUp || p.role.epoch < c.unclean || c.unclean > 0 && !p.role.leads() {
		return
	}
	l := p.disk.log
	if l == nil {
		return
	}
	if p.role.hw > l.end() {
		c.lost("broker %d has high watermark %d, and its log ends at %d", p.id, p.role.hw, l.end())
		return
	}
	for p.shown = min(p.shown, int64(len(c.facts))); p.shown < p.role.hw; p.shown++ {
		switch now := l.records[p.shown]; {
		case p.shown == int64(len(c.facts)):
			c.facts = append(c.facts, simFact{now, p.role.epoch, p.id})
			c.w.tell("broker %d shows record %d at offset %d", p.id, now.id, p.shown)
			c.copies(p, p.shown)
		case c.facts[p.shown].record != now:
			c.lost("broker %d shows record %d at offset %d, where clients were told of %s", p.id, now.id, p.shown,
				c.facts[p.shown])
			return
		}
	}
}

// copies looks at a record that a leader takes for committed: as many replicas have to have it as
// min.insync.replicas says.
func (c *simChecker) copies(p *simProcess, offset int64) {
	if !p.role.leads() || c.unclean > 0 {
		return
	}
	x := p.role.followers
	copies := 1
	for _, f := range x.followers {
		if f.end > offset {
			copies++
		}
	}
	if copies < min(p.image.minISR, x.replicas) {
		c.lost("record %d is committed on %d replicas, and min.insync.replicas is %d", p.disk.log.records[offset].id,
			copies, p.image.minISR)
	}
}

// acknowledged looks at a record whose producer is told that it is safe. Without an id it stands
// for all before it.
func (c *simChecker) acknowledged(p *simProcess, x simProduced) {
	if x.record.id == 0 || c.blind() || c.givingUp || p.role.epoch < c.unclean {
		return
	}
	if int(x.offset) >= len(c.facts) {
		c.lost("broker %d acknowledges record %d at offset %d, which is not committed", p.id, x.record.id, x.offset)
		return
	}
	if fact := c.facts[x.offset]; fact.record != x.record {
		c.lost("broker %d acknowledges record %d at offset %d, where clients were told of %s", p.id, x.record.id,
			x.offset, fact)
	}
}

// leads looks at the log of a new leader: what was shown in earlier epochs must be in it. A process
// that was replaced may still believe that it leads; nobody follows it.
func (c *simChecker) leads(p *simProcess) {
	c.w.terms++
	if c.givingUp && p.role.epoch >= c.unclean {
		c.giveUp(p)
	}
	if c.blind() || p.role.epoch < c.unclean || c.w.postgres.inDoubt() || !c.w.postgres.isRegistered(p.id, p.epoch) {
		return // an earlier unclean election's leader, which learns of it only now, lacks what that one gave up
	}
	for offset, fact := range c.facts {
		if fact.epoch < p.role.epoch && !p.disk.log.has(int64(offset), fact.record) {
			c.lost("broker %d leads in epoch %d, and lacks at offset %d %s", p.id, p.role.epoch, offset, fact)
			return
		}
	}
}

// giveUp forgets what the leader of an unclean election lacks, or does not have on its disk yet,
// and what comes after that.
func (c *simChecker) giveUp(p *simProcess) {
	c.givingUp = false
	for offset, fact := range c.facts {
		if int64(offset) >= p.disk.log.durable || !p.disk.log.has(int64(offset), fact.record) {
			c.w.tell("%d records are given up from offset %d on", len(c.facts)-offset, offset)
			c.facts = c.facts[:offset]
			break
		}
	}
	for _, h := range c.w.hosts {
		if l := h.disk.log; l != nil {
			l.agreed = min(l.agreed, int64(len(c.facts)))
		}
	}
}

func (l *simLog) has(offset int64, r simRecord) bool {
	return offset < l.end() && l.records[offset] == r
}

func (c *simChecker) hasAll(l *simLog) bool {
	for offset, fact := range c.facts {
		if !l.has(int64(offset), fact.record) {
			return false
		}
	}
	return true
}

// elections looks at all who could be elected without loss: they need every record on their disks.
// A log cannot lead that is not in the directory where Postgres knows it to be, and one that has
// become shorter has to find that out before it does.
func (c *simChecker) elections() {
	if c.blind() || c.givingUp || c.w.postgres.inDoubt() || len(c.facts) == 0 {
		return
	}
	now := c.w.postgres.now()
	p := now.partition
	if p.Recovery == metadata.Recovering {
		return // the bucket has the records
	}
	for i, id := range p.Replicas {
		if !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id) {
			continue
		}
		h := c.w.hostOf(now.brokers[id])
		d := &h.disk
		d.short = d.short && (h.process == nil || !c.hasAll(d.log))
		switch missing := d.log == nil || d.dir != p.Dirs[i]; {
		case d.short || missing && p.Dirs[i] != uuid.Nil:
		case d.log == nil:
			c.lost("broker %d may be elected, and has no log", id)
		default:
			c.compare(id, d.log)
		}
	}
}

// compare goes on from what is known to be there.
func (c *simChecker) compare(id metadata.BrokerID, l *simLog) {
	for ; l.agreed < int64(len(c.facts)); l.agreed++ {
		fact := c.facts[l.agreed]
		if l.agreed >= l.durable || l.records[l.agreed] != fact.record {
			c.lost("broker %d may be elected, and lacks at offset %d %s", id, l.agreed, fact)
			return
		}
	}
}
