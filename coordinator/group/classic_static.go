package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
)

// A takeover is a new process in the place of a static member, in a stable group that need not
// rebalance for it (KIP-345). It is answered when Postgres knows the member's new id, and undone if
// that fails.
type takeover struct {
	save   int64 // id of the saveEffect
	reply  *coordinator.Reply[joined]
	id     string        // the new one
	before classicMember // without what it waited for
	leader string        // of the group, before
	skips  bool          // the client knows the field SkipAssignment
}

// joinStatic joins a static member that names no id: one that the group does not know, or a new
// process in its place.
func (g *classicGroup) joinStatic(e joinEvent, now time.Time) {
	old, known := g.static[*e.instanceID]
	if !known {
		g.joinNew(e, e.newID, now)
		return
	}

	// The former process is fenced.
	m := g.member(old)
	if m.join != nil {
		refuseJoin(g, m.join, m.id, kerr.FencedInstanceID)
		m.join = nil
	}
	if m.sync != nil {
		answer(g, m.sync, synced{err: kerr.FencedInstanceID})
		m.sync = nil
	}

	// If Postgres does not take the new id, endTakeover puts the former process back.
	before := *m
	leader := g.leader
	g.rename(m, e.newID)
	g.hold(m, e, now)

	if g.state != stable || g.chooseProtocol() != g.protocol {
		g.rebalance(now)
		return
	}

	// If several processes start as this member at once, the last one stays.
	m.join = nil
	g.takeovers = slices.DeleteFunc(g.takeovers, func(t *takeover) bool {
		if t.id == old {
			refuseJoin(g, t.reply, t.id, kerr.FencedInstanceID)
		}
		return t.id == old
	})
	g.takeovers = append(g.takeovers, &takeover{save: g.save(g.assignments(), now), reply: e.reply, id: m.id,
		before: before, leader: leader, skips: e.skipsAssignment})
}

// rename gives a static member another id, wherever the group knows it.
func (g *classicGroup) rename(m *classicMember, id string) {
	if g.leader == m.id {
		g.leader = id
	}
	if g.unsynced[m.id] {
		delete(g.unsynced, m.id)
		g.unsynced[id] = true
	}

	g.static[*m.instanceID] = id
	m.id = id
}

// endTakeover answers the new process of a static member when Postgres knows its id. If err says
// that it does not, the former process is back in its place.
func (g *classicGroup) endTakeover(t *takeover, err *kerr.Error) {
	m := g.member(t.id)
	switch {
	case m == nil:
		refuseJoin(g, t.reply, t.id, kerr.UnknownMemberID)
		return
	case err != nil:
		g.rename(m, t.before.id)
		m.protocols = t.before.protocols
		m.session = t.before.session
		m.rebalance = t.before.rebalance
		answer(g, t.reply, joined{err: err, generation: -1, leader: t.leader})
		return
	}

	// A leader must not assign anew. Older clients do as soon as they hear that they lead, so they
	// hear of the former leader.
	leads := m.id == g.leader
	a := g.joinedAs(m, t.skips && leads)
	if t.skips {
		a.skipAssignment = leads
	} else {
		a.leader = t.leader
	}
	answer(g, t.reply, a)
}

// holdTakeovers makes static members that have not been answered part of the rebalance that begins.
func (g *classicGroup) holdTakeovers() {
	for _, t := range g.takeovers {
		m := g.member(t.id)
		if m == nil {
			refuseJoin(g, t.reply, t.id, kerr.UnknownMemberID)
			continue
		}
		m.join = t.reply
	}
	g.takeovers = nil
}
