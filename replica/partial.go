package replica

import (
	"errors"
	"time"

	"varve/commitlog"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// A takeover may take writes before it has read the older part of the tail. Its log is partial then. To all but
// producers and the shipper, the partition is still being rebuilt, and so it is in Postgres. Nothing is acknowledged
// that the bucket lacks, so the log can be given up at any time, and the next takeover has all records.

type (
	// completeLog gets the records that a partial log lacks: completedEvent. The log ended at end when it began to
	// take writes.
	completeLog struct {
		epoch int32
		end   int64
	}
	// completedEvent answers completeLog. failed: the log stays partial.
	completedEvent struct {
		completeLog
		failed bool
	}
)

func (e completeLog) by(r runner) event { return r.completeLog(e) }

// leadPartial takes writes behind a partial log.
func (m *machine) leadPartial(p *metadata.Partition) {
	m.partialIn = p.LeaderEpoch
	m.edit(lead{p})
}

func (e completedEvent) step(m *machine, _ time.Time) {
	if e.failed || !m.leads() {
		m.discardPartial()
		return
	}

	m.isLogPartial = false
	m.run(reportRebuilt{epoch: e.epoch, lostFrom: e.end, isComplete: true})
}

// discardPartial empties a partial log. The machine then proceeds as after a restart.
func (m *machine) discardPartial() {
	m.become(role{mode: modeFollowing, epoch: m.epoch, leader: metadata.NoBroker})
	m.edit(restart{discard: true})
}

func (r *errands) completeLog(e completeLog) event {
	p, l := r.p, r.p.log.Load()
	r.m.cfg.Logger.Info("partition takes writes while its older records are read from the bucket", "topic", p.topic,
		"partition", p.key.Partition, "leader_epoch", e.epoch, "offset", e.end)
	p.applyPath()

	release, isHeld := l.HoldCompaction()
	if !isHeld {
		return completedEvent{e, true}
	}
	defer release()

	first := l.FirstSegment()
	prepend := func(tail rebuilt.Tail) error {
		if tail.Earlier == nil { // it is for a later leader epoch
			return rebuilt.ErrDeclined
		}
		return l.PrependFirst(tail.Earlier)
	}
	var older rebuilt.End
	isRead := r.m.retry(p, e.epoch, "reading the older records", func() (err error) {
		older, err = r.m.rebuilder.Rebuild(r.m.ctx, p.key, prepend)
		return err
	})
	if !isRead {
		return completedEvent{e, true}
	}

	err := errOlderMissing
	if older.Offset == first {
		err = l.Complete()
	}
	if err != nil {
		r.m.cfg.Logger.Warn("a takeover begins again, and reads all records first", "topic", p.topic,
			"partition", p.key.Partition, "reason", err)
	}
	return completedEvent{e, err != nil}
}

var errOlderMissing = errors.New("the bucket lacks some of the older records")

// maxStateProducers is with how many producers a partition still ships its state, which then has up to 64 KiB.
const maxStateProducers = 400

func (p bucketReplica) State() (_ rebuilt.State, ok bool) {
	if !p.Leading() || len(p.want.Load().state.Replicas) > 1 {
		return rebuilt.State{}, false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return stateAtEnd(p.log.Load())
}

// stateAtEnd is bucketReplica.State. REQUIRES: the partition's mutex.
func stateAtEnd(l *commitlog.Log) (_ rebuilt.State, ok bool) {
	state := rebuilt.State{Offset: l.End(), Epochs: l.Epochs(), Producers: l.ProducerSnapshot(maxStateProducers)}
	return state, state.Producers != nil
}

// TakesWrites reports whether this replica leads, or takes writes during a takeover while it does not serve reads yet.
func (p *Partition) TakesWrites() bool { return p.role.Load().leads() }
