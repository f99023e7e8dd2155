package replica

import "time"

// step cuts off what the leader does not have, as Kafka's followers do (KIP-595): they compare
// where each log has the end of the epoch that the leader has named. The next fetch finds out
// whether that was all.
func (e divergedEvent) step(m *machine, _ time.Time) {
	if !m.follows(e.epoch) {
		return
	}

	to := e.told.StartOffset
	switch {
	case e.own.Epoch < 0: // this log begins in a later epoch
	case e.own.Epoch == e.told.Epoch: // both logs have the epoch, and agree up to where it ended first
		to = min(to, e.own.StartOffset)
	default: // only the leader has it, and the last one that both may have is an earlier epoch
		to = e.own.StartOffset
	}

	m.mode = modeTruncating
	m.edit(truncate{max(min(to, m.facts.end), 0)})
}

// step finds out how a log goes on of which the leader does not have the end.
func (e edgesEvent) step(m *machine, _ time.Time) {
	if !m.follows(e.epoch) {
		return
	}

	m.mode = modeFollowing
	switch own := m.facts.end; {
	case e.end < own: // this log only reaches beyond the leader's
		m.mode = modeTruncating
		m.edit(truncate{e.end})
	case own >= e.localStart: // the leader's log has the end of this one by now
	case e.localStart > e.start: // what the leader has below its local log is in the bucket, or gone
		m.mode = modeBootstrapping
		m.run(readState{e.epoch, e.localStart})
	default:
		m.edit(restart{at: e.localStart})
	}
}

func (e stateEvent) step(m *machine, _ time.Time) {
	if m.follows(e.epoch) && m.facts.end < e.at {
		m.edit(restart{at: e.at, epochs: e.epochs, snapshot: e.snapshot})
	}
}

func (e cutEvent) step(m *machine, now time.Time) {
	if m.mode == modeTruncating {
		m.mode = modeFollowing
	}

	cured := m.lacking >= 0 && !e.failed // the log ends before the first missing record, and is copied from there
	if cured {
		m.lacking = -1
	}

	if cured || m.facts.end < m.hw {
		// The disk must forget the old high watermark before the log grows again: the next start
		// would take it for that of the new records.
		m.refuted = m.facts.end < m.hw
		m.hw = min(m.hw, m.facts.end)
		m.edit(save{})
	}
	if cured {
		m.proceed(now)
	}
}

func (e beganEvent) step(m *machine, now time.Time) {
	if e.failed {
		// The log may have lost some of its records all the same.
		m.hw = min(m.hw, m.facts.end)
		return
	}

	// As after a cut, the disk must forget a higher high watermark before the log grows.
	if e.at < m.hw || m.mode == modeRebuilding {
		m.edit(save{})
	}
	m.hw = e.at
	m.isLogPartial = e.isPartial

	switch m.mode {
	case modeRebuilding:
		if !e.toFill {
			m.run(reportRebuilt{m.epoch, e.at, reaches(e.at, e.final)})
		}
	case modeBootstrapping:
		m.mode = modeFollowing
	}
	if e.toLead || e.discarded {
		m.proceed(now)
	}
}

// adoptHighWatermark raises the high watermark to that of the leader of epoch, as far as this log
// is durable.
//
// It lowers it once after the leader of an unclean election had this log cut below what was
// committed. What is left of that is not committed any more: the leader may have it in memory only.
func (m *machine) adoptHighWatermark(f facts, epoch int32, hw int64) (raised bool) {
	if !m.follows(epoch) || m.mode == modeTruncating {
		return false // the leader's may be above the end that the log will have
	}
	if m.refuted {
		m.refuted = false
		m.hw = min(m.hw, hw)
	}
	return m.raiseTo(min(hw, f.durable))
}

// raiseTo raises the high watermark, and never lowers it: that happens only where the log is cut or
// begun anew.
func (m *machine) raiseTo(end int64) (raised bool) {
	raised = end > m.hw
	m.hw = max(m.hw, end)
	return raised
}
