package replica

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// simMessage is a fetch that is under way to a leader, or its answer on the way back.
type simMessage struct {
	does simStage
	from *simProcess // who fetches

	// What is asked.
	fromEpoch metadata.BrokerEpoch
	epoch     int32 // the leader epoch in which the follower follows
	offset    int64
	lastEpoch int32
	found     int32 // the leader epoch in which the leader checked it

	// The answer.
	err       error
	diverging *commitlog.EpochEntry
	records   []simRecord
	hw, end   int64
	path      bucketpath.Response
}

// simStage is what is done when a message arrives. Serving a fetch takes several stages, between
// which the leader's role may change.
type simStage int8

const (
	simCheck simStage = iota // the leader checks a fetch
	simCount                 // and counts it as an acknowledgement
	simRead                  // and reads what follows
	simTake                  // the follower takes the answer
)

// ask sends a fetch, if one is due: from the end of what is durable.
func (p *simProcess) ask() {
	x := p.following
	l := p.disk.log
	if x == nil || !p.role.follows(x.epoch) || p.asking != nil || l.durable < l.end() || p.disk.stuck {
		return
	}
	leader := p.w.hostOf(p.image.brokers[x.leader]).process
	if leader == nil {
		return
	}
	p.asking = &simMessage{does: simCheck, from: p, fromEpoch: p.shownEpoch(),
		epoch: x.epoch, offset: l.end(), lastEpoch: l.lastEpoch()}
	leader.inbox = append(leader.inbox, p.asking)
}

// receive takes the message at a place of the inbox.
func (p *simProcess) receive(at int) {
	m := p.inbox[at]
	p.inbox = slices.Delete(p.inbox, at, at+1)
	switch m.does {
	case simCheck, simCount, simRead:
		p.serve(m)
	case simTake:
		if p.asking == m {
			p.asking = nil
			p.answered(m)
		}
	}
}

// serve is what package fetch does with the fetch of a follower. Now and then it is held up between
// two of its stages, and anything may happen meanwhile.
func (p *simProcess) serve(m *simMessage) {
	for m.does != simTake {
		switch m.does {
		case simCheck:
			m.err = p.check(m)
		case simCount:
			m.err = p.count(m)
		case simRead:
			p.read(m)
		}
		if m.does++; m.err != nil || m.diverging != nil {
			m.does = simTake
		}
		if m.does != simTake && p.w.dice.IntN(8) == 0 {
			p.heldUp = append(p.heldUp, m)
			return
		}
	}
	m.from.inbox = append(m.from.inbox, m)
}

// goOn has the oldest request go on that was held up.
func (p *simProcess) goOn() {
	if len(p.heldUp) > 0 {
		m := p.heldUp[0]
		p.heldUp = p.heldUp[1:]
		p.serve(m)
	}
}

// check is what the server and FollowerSession.acknowledge look at before a fetch counts.
func (p *simProcess) check(m *simMessage) error {
	role := &p.role
	l := p.disk.log
	if im := p.memory.row; im != nil && im.brokers[m.from.id].Epoch > m.fromEpoch {
		return kerr.StaleBrokerEpoch
	}

	m.found = role.epoch
	switch {
	case m.epoch < role.epoch:
		return kerr.FencedLeaderEpoch
	case m.epoch > role.epoch:
		return kerr.UnknownLeaderEpoch
	case !role.leads():
		return kerr.NotLeaderForPartition
	}

	m.end = l.end()
	if m.lastEpoch >= 0 {
		epoch, end := l.epochEnd(m.lastEpoch)
		switch {
		case epoch < 0:
			return kerr.OffsetOutOfRange
		case epoch < m.lastEpoch || end < m.offset:
			m.diverging = &commitlog.EpochEntry{Epoch: epoch, StartOffset: end}
			return nil
		}
	}
	if m.offset > l.end() {
		return kerr.OffsetOutOfRange
	}
	return nil
}

// count is Partition.ReplicaFetched.
func (p *simProcess) count(m *simMessage) error {
	raised, look, err := p.role.noteFetch(p.facts(), m.from.id, m.fromEpoch, m.found, m.offset, p.w.now)
	if raised {
		p.raised()
	}
	if look && p.w.dice.IntN(2) == 0 { // at once, or when the isrWriter has time
		p.proposeISR()
	}
	return err
}

// read is FollowerSession.read.
func (p *simProcess) read(m *simMessage) {
	l := p.disk.log
	m.hw = p.role.hw
	if l == nil || m.offset > l.end() {
		m.err = kerr.NotLeaderForPartition
		return
	}
	end := l.end()
	if p.replication.ViaBucket {
		m.path, end = p.role.serve(p.facts(), m.from.id, m.offset, p.w.dice.IntN(8) == 0)
		if p.role.epoch != m.epoch {
			m.err = kerr.NotLeaderForPartition
		}
	}
	n := min(max(end-m.offset, 0), p.w.dice.Int64N(4))
	m.records = l.records[m.offset : m.offset+n : m.offset+n]
}

// answered is what a follower does with an answer: fetchSession.answered, and the errands of a log
// whose end its leader does not have.
func (p *simProcess) answered(m *simMessage) {
	l := p.disk.log
	switch {
	case !p.role.follows(m.epoch) || p.role.mode == modeTruncating:
	case errors.Is(m.err, kerr.OffsetOutOfRange):
		p.happens(edgesEvent{m.epoch, edges{end: m.end}})
	case m.err != nil:
	case m.diverging != nil:
		epoch, end := l.epochEnd(m.diverging.Epoch)
		p.happens(divergedEvent{epoch: m.epoch, told: *m.diverging,
			own: commitlog.EpochEntry{Epoch: epoch, StartOffset: end}})
	default:
		err := l.appendReplicated(p.w.bucket.resolve(m), m.epoch)
		p.inherit(m)
		p.written() // also the batches before one that is refused
		if err == nil && l.durable == l.end() && p.role.adoptHighWatermark(p.facts(), m.epoch, m.hw) {
			p.raised()
		}
	}
}
