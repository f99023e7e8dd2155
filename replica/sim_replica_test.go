package replica

import (
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// apply is Manager.Apply, and Manager.Deposed when the image shows another process as this broker.
func (p *simProcess) apply(row *simRow) {
	switch own := row.brokers[p.id]; {
	case own.Epoch < p.epoch:
		return // about an earlier process, and perhaps another disk
	case own.Epoch > p.epoch:
		p.depose()
		return
	}
	p.image, p.replication = row, p.w.bucket.settings
	if p.deposed {
		p.deposed = false
		p.happens(registeredEvent{})
	}
	if !slices.Contains(row.partition.Replicas, p.id) {
		p.drop()
		return
	}
	p.due = true
	p.reconcile()
}

func (p *simProcess) depose() {
	if !p.deposed {
		p.deposed = true
		p.happens(deposedEvent{})
		p.w.tell("broker %d on host %d sees another process in its place", p.id, p.host.address)
	}
}

// drop is Manager.drop: the replica is another broker's now.
func (p *simProcess) drop() {
	p.disk.log = nil
	p.disk.mark = 0
	p.disk.short = false
	p.role = newMachine(p.id)
	p.open = false
	p.due = false
	p.errands = nil
	p.following = nil
	p.asking = nil
	p.changing = nil
	p.waiting = nil
	p.late = nil
	p.shown = 0
	p.stable = 0
}

// reconcile has the machine look at the image, when nothing of what it wanted before is left to do.
func (p *simProcess) reconcile() {
	if !p.due || len(p.errands) > 0 {
		return
	}
	p.due = false
	if p.open || p.openLog() {
		p.happens(imageEvent{})
	}
}

// openLog is Manager.openLog: one that Postgres knows to be here, and is not, is lost if it counts.
func (p *simProcess) openLog() bool {
	s := p.image.partition
	if p.disk.log == nil {
		assigned := dirOf(s, p.id)
		if assigned != uuid.Nil && (slices.Contains(s.ISR, p.id) || slices.Contains(s.ELR, p.id)) {
			p.happens(failedEvent{lost: assigned == p.disk.dir})
			return false
		}
		p.disk.log = &simLog{}
		p.disk.mark = 0
	}
	if p.disk.log.isPartial {
		p.disk.log = &simLog{}
	}
	p.open = true
	p.happens(openedEvent{end: p.disk.log.end(), saved: p.disk.mark, lacking: p.disk.lacking()})
	return true
}

func (p *simProcess) facts() facts {
	f := facts{lag: simLag, replication: p.replication, bucketMayJoin: p.w.setup.bucket}
	if p.image != nil {
		f.partition = p.image.partition
		f.brokers = p.image.brokers
		f.minISR = p.image.minISR
	}
	if l := p.disk.log; l != nil {
		f.dir = p.disk.dir
		f.end = l.end()
		f.durable = l.durable
	}
	return f
}

// happens is Partition.step.
func (p *simProcess) happens(e event) {
	led := p.role.leads()
	epoch := p.role.epoch
	for events := []event{e}; len(events) > 0; events = events[1:] {
		edits, errands := p.role.Step(events[0], p.facts(), p.w.now)
		p.errands = append(p.errands, errands...)
		for _, x := range edits {
			if answer := x.on(p); answer != nil {
				events = append(events, answer)
			}
		}
	}
	if p.role.leads() && (!led || epoch != p.role.epoch) {
		p.w.tell("broker %d leads in epoch %d, with %s", p.id, p.role.epoch, p.disk.log)
		p.w.checker.leads(p)
	}
	p.checkPartial()
	p.raised()
}

// Edits of the log.

var _ editor = (*simProcess)(nil)

func (p *simProcess) lead(e lead) event {
	if p.disk.log.becomeLeader(e.p.LeaderEpoch) != nil {
		return ledEvent{p: e.p, refused: true, known: p.disk.log.lastEpoch()}
	}
	return ledEvent{p: e.p}
}

func (p *simProcess) truncate(e truncate) event {
	l := p.disk.log
	if e.to < l.end() {
		p.w.tell("broker %d cuts its log at offset %d of %d", p.id, e.to, l.end())
	}
	l.truncateTo(e.to)
	p.shown = min(p.shown, l.end())
	p.stable = min(p.stable, l.end())
	p.w.checker.elections()
	return cutEvent{}
}

func (p *simProcess) restart(e restart) event {
	p.truncate(truncate{0})
	earlier := p.w.bucket.segments
	if e.isPartial {
		earlier = p.rebuilding.listed
	}
	p.disk.log.isPartial = e.isPartial
	for _, record := range earlier[:e.at] { // the log stands for both tiers
		p.disk.log.append(record)
	}
	p.disk.log.sync()
	return e.began(false)
}

func (p *simProcess) save(save) event {
	p.disk.mark = p.role.mark()
	return nil
}

// Errands.

// runErrand does the next errand, or tries to.
func (p *simProcess) runErrand() {
	if len(p.errands) == 0 {
		return
	}
	e := p.errands[0]
	p.errands = p.errands[1:]
	if answer := e.by(p); answer != nil {
		p.happens(answer)
	}
	p.reconcile()
}

var _ runner = (*simProcess)(nil)

func (p *simProcess) handOver(handOver) event { return handedOverEvent{} }

func (p *simProcess) follow(e follow) event {
	if p.following == nil || *p.following != e {
		p.following = &e
		p.asking = nil
	}
	return nil
}

func (p *simProcess) unfollow(unfollow) event {
	p.following = nil
	p.asking = nil
	return nil
}

func (p *simProcess) recordDir(e recordDir) event {
	if p.w.postgres.assignDir(p.id, p.shownEpoch(), p.disk.dir) != nil {
		return p.again(e, e.epoch)
	}
	return recordedEvent{e.partitionEpoch}
}

// again is Manager.retry: until the image shows another leader epoch.
func (p *simProcess) again(e errand, epoch int32) event {
	if p.image.partition.LeaderEpoch == epoch {
		p.errands = slices.Insert(p.errands, 0, e)
	}
	return nil
}

func (p *simProcess) reportLost(e reportLost) event {
	if p.w.postgres.logLost(p.id, p.shownEpoch()) != nil {
		return p.again(e, e.epoch)
	}
	return nil
}

func (p *simProcess) reportLacking(e reportLacking) event {
	if p.w.postgres.logLacks(p.id, p.shownEpoch()) != nil {
		return p.again(e, e.epoch)
	}
	return nil
}

// The simulation has no compaction.
func (p *simProcess) beginRebuild(beginRebuild) event { return nil }

func (p *simProcess) reportShort(reportShort) event { return shortReportedEvent{} }

// shownEpoch is Manager.shownEpoch.
func (p *simProcess) shownEpoch() metadata.BrokerEpoch { return p.image.brokers[p.id].Epoch }

func (p *simProcess) raiseEpoch(e raiseEpoch) event {
	p.w.postgres.raiseLeaderEpoch(p.id, e.epoch, e.known)
	return nil
}

func (p *simProcess) readBucket(e readBucket) event {
	if p.w.setup.trouble == machinesVanish {
		return p.rebuild(e)
	}
	return bucketEvent{epoch: e.epoch, own: slices.Clone(p.disk.log.epochs)}
}

// endOrphans is never asked for: no log of the simulation is suspect.
func (p *simProcess) endOrphans(endOrphans) event { return orphansEndedEvent{} }

func (p *simProcess) reportRebuilt(e reportRebuilt) event {
	if p.w.setup.trouble == machinesVanish {
		p.disk.log.sync() // as writeLostMarkers does
	}
	p.w.postgres.rebuilt(p.id, e.epoch)
	return rebuiltEvent{e.epoch}
}

func (p *simProcess) readState(e readState) event { return stateEvent{epoch: e.epoch, at: e.at} }
