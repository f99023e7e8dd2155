package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
)

// changed notes a change of the group that has to be saved. m is the member that it concerns; nil:
// none.
func (g *consumerGroup) changed(m *consumerMember) {
	g.version++
	if m != nil {
		m.version = g.version
	}
}

// save writes what has changed, unless a write is under way. While the shard is busy it waits for
// what else may change.
func (g *consumerGroup) save() {
	if g.dead || !g.needsSave() {
		return
	}
	if g.busy {
		g.do(putOffEffect{})
		return
	}

	g.do(saveEffect{id: g.beginSave(), state: g.snapshot()})
}

// saved gives the answers that waited for the write.
func (g *consumerGroup) saved(e savedEvent, now time.Time) {
	for _, p := range g.endSave(e, now, &g.alarm) {
		if e.err != nil {
			p.breakFor(g, e.err)
		} else {
			p.keep(g)
		}
	}
}

// A promise is an answer that shows something which is not durable yet.
type promise interface {
	// keep gives the answer.
	keep(g actor)

	// breakFor gives err instead, as the write has failed.
	breakFor(g *consumerGroup, err *kerr.Error)

	// handOver gives the answer for the classic group that has taken the place of g before the
	// write.
	handOver(g *consumerGroup, next *classicGroup)
}

// promise gives an answer when Postgres has that version of the group, which may be now.
func (g *consumerGroup) promise(p promise, version int64) {
	if version <= g.savedVersion {
		p.keep(g)
		return
	}
	g.promises = append(g.promises, promised[promise]{p, version})
}

// A plainPromise is a promise about nothing in particular.
type plainPromise[T any] struct {
	to    *coordinator.Reply[T]
	value T
}

func (p plainPromise[T]) keep(g actor)                               { answer(g, p.to, p.value) }
func (p plainPromise[T]) breakFor(g *consumerGroup, err *kerr.Error) { refuse(g, p.to, err) }
func (p plainPromise[T]) handOver(g *consumerGroup, _ *classicGroup) { p.keep(g) }

// leftPromise promises that members have left. If the group becomes a classic one, that need not be
// durable: their sessions would end.
type leftPromise = plainPromise[left]

// beatPromise promises what a heartbeat is told.
type beatPromise struct{ plainPromise[beaten] }

func (p beatPromise) breakFor(g *consumerGroup, err *kerr.Error) {
	p.plainPromise.breakFor(g, err)

	// A member that was to learn its id from the answer does not know it, and joins as somebody
	// else.
	m := g.members[p.value.memberID]
	if p.value.unnamed && m != nil {
		g.remove(m)
	}
}

// joinPromise promises a member of the classic protocol its place in the group.
type joinPromise struct{ plainPromise[joined] }

func (p joinPromise) handOver(g *consumerGroup, next *classicGroup) {
	m := next.member(p.value.memberID)
	if m == nil {
		refuseJoin(g, p.to, p.value.memberID, kerr.UnknownMemberID)
		return
	}
	// The join takes part in the rebalance with which the classic group begins. If the client has
	// asked twice, it no longer waits for the first answer.
	if m.join != nil {
		refuseJoin(g, m.join, m.id, kerr.RebalanceInProgress)
	}
	m.join = p.to
}

// syncPromise promises a member of the classic protocol its assignment.
type syncPromise struct{ plainPromise[synced] }

func (p syncPromise) handOver(g *consumerGroup, _ *classicGroup) {
	answer(g, p.to, synced{err: kerr.RebalanceInProgress})
}

// delete deletes the group if it has no members. Until Postgres has done so, nothing may happen to
// it.
func (g *consumerGroup) delete(e deleteEvent, at coordinator.Moment) {
	g.serveCrowd(at.Now)
	switch {
	case at.Outage, g.dead:
		refuse(g, e.reply, kerr.CoordinatorNotAvailable)
	case len(g.members) > 0 || !e.allows(g):
		refuse(g, e.reply, kerr.NonEmptyGroup)
	default:
		g.dead = true
		g.deleter = e.reply
		g.do(deleteEffect{})
	}
}

// deleted ends a deletion. Nothing more is written of a group that is gone: answers that wait for a
// write are given now.
func (g *consumerGroup) deleted(e deletedEvent, now time.Time) {
	g.serveCrowd(now)
	g.gone = e.err == nil
	g.dead = g.gone

	conclude(g, g.deleter, e.err)
	if !g.gone {
		return
	}

	for _, p := range g.takePromises(g.version) {
		p.keep(g)
	}
}
