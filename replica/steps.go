package replica

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cluster/unwritable"
	"varve/internal/protocol/kafkaerr"
)

// facts gathers what the machine has to know of the world, except its log.
func (p *Partition) facts() (f facts) {
	p.gather(&f)
	return f
}

// gather is facts without a copy, because every fetch needs them.
func (p *Partition) gather(f *facts) {
	f.partition = p.want.Load().state
	im := p.manager.image.Load()
	f.brokers, f.unwritable = im.Brokers, unwritable.In(im)
	cfg := p.cfg.Load()
	f.minISR, f.replication = int(cfg.MinInsyncReplicas), cfg.Replication
	f.bucketMayJoin = p.manager.bucketMayJoin.Load()
	f.lag = p.manager.cfg.Broker().ReplicaLagTimeMax
}

// lockMachine locks the machine and returns the facts. It reads the log's offsets with the lock
// held: what is appended or synced after that is another event.
func (p *Partition) lockMachine() (f facts) {
	p.gather(&f)
	p.machine.Lock()
	if l := p.log.Load(); l != nil {
		f.end = l.End()
		f.durable = l.Durable()
	}
	return f
}

// unlockMachine publishes the high watermark and whether the bucket is in sync, and unlocks the machine.
func (p *Partition) unlockMachine() {
	if x := p.machine.followers; x != nil && x.bucketInMaximalISR() != p.bucketInSync.Load() {
		p.bucketInSync.Store(x.bucketInMaximalISR())
	}
	if p.machine.hw != p.hw.Load() {
		p.hw.Store(p.machine.hw)
	}
	p.machine.Unlock()
}

// tell hands e to the machine, and publishes what it has decided. The role is published before the
// high watermark: a reader that loads them in the other order sees the role in which the high
// watermark was reached, or a later one.
func (p *Partition) tell(e event) ([]edit, []errand) {
	f := p.lockMachine()
	defer p.unlockMachine()
	if p.log.Load() != nil {
		f.dir = p.dir().ID()
	}

	edits, errands := p.machine.Step(e, f, time.Now())
	if p.machine.role != *p.role.Load() { // only a Step changes it
		next := p.machine.role
		p.role.Store(&next)
	}
	return edits, errands
}

// mark is the high watermark that the disk is to remember.
func (p *Partition) mark() int64 {
	p.machine.Lock()
	defer p.machine.Unlock()
	return p.machine.mark()
}

// step hands e to the machine, and carries out the edits of the log that it wants. It returns the
// errands, or why the log could not be changed.
func (p *Partition) step(e event) ([]errand, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stepLocked(e)
}

// stepLocked is step. REQUIRES: the partition's mutex.
func (p *Partition) stepLocked(e event) (todo []errand, err error) {
	role := p.role.Load()
	hw := p.hw.Load()
	hand := &hand{p: p}

	// p.mu is held, so no record comes between an edit of the log and the event that
	// answers it.
	for events := []event{e}; len(events) > 0; events = events[1:] {
		edits, errands := p.tell(events[0])
		todo = append(todo, errands...)
		for _, x := range edits {
			if answer := x.on(hand); answer != nil {
				events = append(events, answer)
			}
		}
	}

	// Followers whose fetches wait here learn that this replica leads now, or no more.
	if p.role.Load() != role {
		p.watch.tell()
	}

	if p.hw.Load() > hw {
		p.manager.waiters.Touch(p.key)
	}
	return todo, hand.err
}

// depose tells the machine that another process is this broker now, and reinstate that this one is
// again. They do not wait for the partition's mutex. A batch that is being appended meanwhile is
// not acknowledged: Acked finds no leader.
func (p *Partition) depose()    { p.note(deposedEvent{}) }
func (p *Partition) reinstate() { p.note(registeredEvent{}) }

// note hands the machine an event that neither changes the log nor needs an errand.
func (p *Partition) note(e event) {
	_, _ = p.tell(e)
	p.watch.tell()
	p.manager.waiters.Touch(p.key)
}

// hand changes the log of a partition for its machine. REQUIRES: the partition's mutex.
type hand struct {
	p   *Partition
	err error // why the log could not be changed; it may be possible later
}

func (h *hand) lead(e lead) event {
	p := h.p
	l := h.p.log.Load()
	if p.removed.Load() {
		return nil
	}

	err := l.BecomeLeader(e.p.LeaderEpoch)
	if err == nil {
		l.ForgetSequences(p.want.Load().firstEpoch)
		if p.manager.cfg.OnLead != nil {
			p.manager.cfg.OnLead(p.key)
		}
		return ledEvent{p: e.p}
	}

	p.manager.cfg.Logger.Error("partition cannot be led", "topic", p.topic, "partition", p.key.Partition,
		"leader_epoch", e.p.LeaderEpoch, "error", err)
	var failure error = kafkaerr.New(kerr.KafkaStorageError, "%w", err)
	p.failed.CompareAndSwap(nil, &failure)

	if errors.Is(err, kerr.FencedLeaderEpoch) { // the metadata database went back in time
		return ledEvent{p: e.p, refused: true, known: l.LastEpoch()}
	}
	p.manager.yield(p)
	return failedEvent{}
}

func (h *hand) truncate(e truncate) event {
	p := h.p
	l := h.p.log.Load()
	before := l.End()
	h.err = l.TruncateTo(e.to)

	log := p.manager.cfg.Logger.With("topic", p.topic, "partition", p.key.Partition, "offset", l.End(),
		"log_end_before", before)
	if hw := p.hw.Load(); l.End() < hw {
		log.Warn("truncated below the high watermark", "high_watermark", hw,
			"hint", "the leader's records take their place")
	} else if before > l.End() {
		log.Info("truncated to the leader's history")
	}
	return cutEvent{failed: h.err != nil}
}

func (h *hand) restart(e restart) event {
	p := h.p
	l := h.p.log.Load()
	before := l.End()
	epochs := e.epochs
	if e.toLead {
		epochs = l.Epochs()
	}

	reset := l.Reset
	if e.isPartial {
		reset = l.ResetPartial
	}
	h.err = reset(e.at, epochs, e.snapshot)
	if h.err == nil {
		if p.role.Load().mode != modeRebuilding && !e.toLead && !e.discard {
			p.manager.metrics.bootstraps.Inc()
		}
		p.manager.cfg.Logger.Info("a log begins anew", "topic", p.topic, "partition", p.key.Partition, "offset", e.at,
			"log_end_before", before, "role", p.role.Load().mode)
	}
	return e.began(h.err != nil)
}

func (h *hand) save(save) event {
	h.p.manager.marks.saveOf(h.p)
	return nil
}

var _ editor = (*hand)(nil)
