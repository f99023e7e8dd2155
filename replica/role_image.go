package replica

import (
	"slices"
	"time"

	"varve/commitlog"
	"varve/metadata"
)

func (e openedEvent) step(m *machine, _ time.Time) {
	m.hw = min(e.saved, e.end)
	m.promised = e.saved
	m.lacking = e.lacking
	m.suspect = e.suspect
}

func (e failedEvent) step(m *machine, _ time.Time) {
	m.become(role{mode: modeOffline, epoch: m.epoch, leader: metadata.NoBroker})
	if e.lost {
		m.run(reportLost{m.facts.partition.LeaderEpoch})
	}
}

func (imageEvent) step(m *machine, now time.Time) {
	if m.mode == modeOffline {
		m.mode = modeFollowing // without a leader, until proceed finds one
	}
	m.proceed(now)
}

func (e lostEvent) step(m *machine, now time.Time) {
	if m.leads() && m.lacking < 0 && metadata.Dispensable(m.facts.partition, m.self) {
		m.lacking = e.from
		m.promised = m.hw
		m.proceed(now)
	}
}

func (movedEvent) step(m *machine, now time.Time) {
	m.recorded = -1
	m.proceed(now)
}

func (deposedEvent) step(m *machine, _ time.Time) {
	m.deposed = true
	if m.leads() {
		m.become(role{mode: modeFollowing, epoch: m.epoch, leader: metadata.NoBroker})
	}
}

func (registeredEvent) step(m *machine, _ time.Time) { m.deposed = false }

func (handedOverEvent) step(m *machine, now time.Time) {
	m.handedOver = m.leads()
	m.proceed(now)
}

func (e recordedEvent) step(m *machine, now time.Time) {
	m.recorded = e.partitionEpoch
	m.proceed(now)
}

// become takes up a role. Only a leader has a view of its followers.
func (m *machine) become(r role) {
	m.role = r
	m.handedOver = false
	if !r.leads() {
		m.followers = nil
	}
}

// proceed takes the next step towards what the image wants. The answer to each errand or edit calls
// it again, until nothing is left to do.
func (m *machine) proceed(now time.Time) {
	p := m.facts.partition
	if m.mode == modeOffline {
		return // it failed meanwhile
	}

	// Only completeLog keeps a partial log, and no other errand runs beside that.
	if m.isLogPartial {
		m.discardPartial()
		return
	}

	// Another broker leads, and this replica has not taken that up yet.
	if p.Leader != m.self && (m.leads() || m.epoch != p.LeaderEpoch || m.leader != p.Leader) {
		m.run(unfollow{})
		if m.leads() && !m.handedOver {
			m.run(handOver{p.Leader})
			return
		}
		m.become(role{mode: modeFollowing, epoch: p.LeaderEpoch, leader: p.Leader})
	}

	switch {
	case dirOf(p, m.self) != m.facts.dir && m.recorded != p.PartitionEpoch:
		// Postgres is told before the replica accepts any record. The loss of a log whose place is
		// not known would go unnoticed.
		m.run(recordDir{p.LeaderEpoch, p.PartitionEpoch})
	case m.lacking >= 0 && metadata.Dispensable(p, m.self):
		// Other replicas are in sync or eligible, too. They may have the missing records, and would
		// throw them away to follow this log.
		m.run(reportLacking{p.LeaderEpoch, m.lacking})
	case p.Leader != m.self:
		m.proceedToFollow(p)
	default:
		m.run(unfollow{})
		m.proceedToLead(p, now)
	}
}

func (m *machine) proceedToFollow(p *metadata.Partition) {
	switch own := m.facts.brokers[m.self]; {
	case own != nil && own.InShutdown && !slices.Contains(p.ISR, m.self):
		// This broker shuts down, and what it would copy until then is of no use. An in-sync
		// replica goes on, as it may be the last one.
		m.run(unfollow{})
	case p.Leader == metadata.NoBroker:
	case m.lacking >= 0: // from there on the leader's records are copied
		m.mode = modeTruncating
		m.edit(truncate{m.lacking})
	default:
		m.run(follow{p.LeaderEpoch, p.Leader})
	}
}

func (m *machine) proceedToLead(p *metadata.Partition, now time.Time) {
	switch {
	case m.deposed:
	case m.partialIn == p.LeaderEpoch && m.rebuilt != p.LeaderEpoch:
		// This epoch has shipped records that the log does not have any more. Another takeover gets them.
		m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})
		m.run(reportLost{p.LeaderEpoch})
	case p.Recovery == metadata.Recovering && m.rebuilt != p.LeaderEpoch:
		// What an older epoch still led must take no record while its log is thrown away.
		m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})
		m.run(readBucket{p.LeaderEpoch})
	case m.isShort() && p.BucketInSync && m.rebuilt != p.LeaderEpoch:
		// The bucket has the missing records, and a takeover brings them back. Leading would cut them off there.
		m.run(reportLost{p.LeaderEpoch})
	case m.facts.end < p.CompactedOffset:
		// The bucket has dropped records in favour of some that this log has lost, so it cannot be cut to fit.
		m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})
		if metadata.Dispensable(p, m.self) {
			m.run(reportLacking{p.LeaderEpoch, m.facts.end})
		} else {
			m.run(beginRebuild{p.LeaderEpoch})
		}
	case m.facts.end < p.LogStartOffset:
		// A power cut took the log's end. Nobody would see what is appended below the log start.
		m.edit(restart{at: p.LogStartOffset, toLead: true})
	case m.leads() && m.epoch == p.LeaderEpoch:
		m.isPartial = false
		m.alone = len(p.Replicas) == 1
		m.followers.adopt(p, now)
		m.raise(m.facts, now)
	case m.isShort():
		// New records are about to take these offsets, and then nothing shows the loss.
		m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})
		m.run(reportShort{p.LeaderEpoch, m.facts.end, m.promised})
	case !m.leads() && m.suspect > 0 && m.suspect <= p.LeaderEpoch:
		m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})
		m.run(endOrphans{p.LeaderEpoch})
	default:
		m.edit(lead{p})
	}
}

// isShort reports whether a log that is not led yet ends below a high watermark that it once had.
func (m *machine) isShort() bool { return !m.leads() && m.lacking >= 0 && m.facts.end < m.promised }

func (orphansEndedEvent) step(m *machine, now time.Time) {
	m.suspect = 0
	m.proceed(now)
}

func (e ledEvent) step(m *machine, now time.Time) {
	if e.refused {
		m.become(role{mode: modeOffline, epoch: m.epoch, leader: metadata.NoBroker})
		m.run(raiseEpoch{e.p.LeaderEpoch, e.known})
		return
	}
	if m.deposed || m.mode == modeOffline {
		return // that came meanwhile
	}

	// What was appended in an earlier epoch can be acknowledged in this one only if this
	// broker has led without a break since then (Partition.Acked).
	since := e.p.LeaderEpoch
	if m.leads() {
		since = m.since
	}
	m.become(role{mode: modeLeading, epoch: e.p.LeaderEpoch, leader: m.self, alone: len(e.p.Replicas) == 1,
		epochStart: m.facts.end, since: since, isPartial: m.isLogPartial})

	m.followers = newInSync(e.p, m.self, m.facts.end, now)
	if m.lacking >= 0 { // no other replica has the missing records: what this log has is all there is
		m.lacking = -1
		m.edit(save{})
	}
	m.raise(m.facts, now)
	if m.isPartial {
		m.run(completeLog{e.p.LeaderEpoch, m.facts.end})
	}
}

func (e bucketEvent) step(m *machine, now time.Time) {
	p := m.facts.partition
	if m.mode != modeRebuilding || m.epoch != e.epoch || p.LeaderEpoch != e.epoch {
		return
	}

	// If the bucket has lost its last segments, no offset below these is given out again.
	end := max(e.end, p.LogStartOffset, p.CompactedOffset)
	if !e.goesOnFrom(end, m.facts.end) || m.isLogPartial && !e.isPartial {
		m.rebuiltEnd = end
		m.edit(restart{at: end, epochs: e.epochs, snapshot: e.snapshot, final: e.final})
		return
	}

	// Behind the final offset, the late object of a former leader may still cut the tail off, and the sweeper would
	// then delete it. So these records are shipped again, and are not committed before that.
	m.rebuiltEnd = 0
	if e.filled {
		m.raiseTo(*e.final)
		m.rebuiltEnd = m.hw
	}
	if m.isLogPartial {
		m.leadPartial(p)
		return
	}
	m.edit(save{})
	m.run(reportRebuilt{e.epoch, m.facts.end, reaches(m.facts.end, e.final)})
}

func (e tailEvent) step(m *machine, _ time.Time) {
	m.isLogPartial = m.isLogPartial || e.isPartial
	m.edit(restart{at: e.start.Offset, epochs: e.start.Epochs, snapshot: e.start.Producers, toFill: true,
		isPartial: e.isPartial})
}

// reaches reports whether a log that ends at end has all records below a final offset, if there is one.
func reaches(end int64, final *int64) bool { return final != nil && end >= *final }

// goesOnFrom reports whether the replica can keep its log, which ends at own, because the log
// continues what the bucket has. That ends at end.
func (e bucketEvent) goesOnFrom(end, own int64) bool {
	if e.localStart > end {
		// The database has lost the segments between the two. If the log has records, they are all
		// there is.
		return own > e.localStart
	}
	if own < end {
		return false
	}
	// Two logs that have the same leader epoch at an offset are the same up to there.
	return len(e.epochs) == 0 || end <= e.logStart || epochAt(e.own, e.end-1) == e.epochs[len(e.epochs)-1].Epoch
}

// epochAt returns the leader epoch of the record at offset, -1: unknown.
func epochAt(epochs []commitlog.EpochEntry, offset int64) int32 {
	for _, e := range slices.Backward(epochs) {
		if e.StartOffset <= offset {
			return e.Epoch
		}
	}
	return -1
}

func (e rebuiltEvent) step(m *machine, now time.Time) {
	m.rebuilt = e.epoch
	m.proceed(now)
}
