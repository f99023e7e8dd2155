package tiering

import (
	"errors"
	"fmt"
	"time"

	"varve/internal/config"
	"varve/replica"
)

// trimPass drops local segments of every replica here: those below the log start that are not kept
// for a restore, and those that the bucket has and local retention does not keep. It asks neither
// the bucket nor Postgres, so that the disk does not fill up while these are away.
func (m *Manager) trimPass() (failed error) {
	m.cfg.Partitions.All(func(p *replica.Partition) {
		// Kafka Streams deletes all records twice a minute. Each segment that is sealed for it
		// would cost an upload, or stay on the disk.
		minAge := time.Duration(0)
		if c := p.Config(); m.isRescued(c) || m.isWithheld(c) {
			minAge = m.cfg.RetentionInterval
		}
		sealing := sealDeleted(p, minAge)
		if sealing == nil && p.Log().Sealed() == 0 {
			return
		}
		m.limitWaiting(p)
		m.limitWithheld(p)

		// disown takes the same lock before it gives up segments. So no local copy goes
		// because of a segment that is leaving the bucket.
		m.trimming.Lock()
		h := m.localHoldings(p)
		has := m.covered(p)

		// A standby of Postgres that takes over may not know of the newest segments.
		// Their local copies stay until it does.
		has.to = min(has.to, has.settled)
		err := errors.Join(sealing, m.trim(p, max(m.droppable(p), h.trimTo(has))))
		m.trimming.Unlock()

		if err != nil {
			failed = err
			m.metrics.errors.WithLabelValues("trim").Inc()
			m.log.Warn("local segments could not be dropped; it will be tried again", "topic", p.Topic(), "partition",
				p.Key().Partition, "error", err)
		}
	})
	return failed
}

// sealDeleted seals the active segment if all that it has is below the log start, and its first
// record came more than minAge ago. Only a sealed segment can go, and nothing else seals it for a
// follower of a topic that has fallen silent.
func sealDeleted(p *replica.Partition, minAge time.Duration) error {
	l := p.Log()
	if end := l.End(); l.LogStart() < end || l.FirstSegment() == end {
		return nil
	}
	if err := p.RollIfDue(time.Now(), minAge); err != nil {
		return fmt.Errorf("sealing a deleted segment: %w", err)
	}
	return nil
}

// now is the time from which the age of records and uploads is reckoned. Zero: it is not known, and
// nothing may go because of its age.
func (m *Manager) now() time.Time {
	now, sure := m.cfg.Now()
	if !sure {
		return time.Time{}
	}
	return now
}

// localHoldings returns p's local segments, and what else decides which of them go.
func (m *Manager) localHoldings(p partition) holdings {
	return holdings{now: m.now(), config: p.Config(), logStart: p.Offsets().LogStart, local: p.Log().Segments(),
		thinned: p.Log().Thinned()}
}

// covered returns which part of p's log is known to be in the bucket with the same records, and
// sound as far as anybody knows. In a new leader epoch that is nothing until Postgres was asked
// again, nor while the database is refused, nor as long as the bucket has the copy of a compacted
// log.
func (m *Manager) covered(p partition) coverage {
	c := m.coverages.get(p.Key()).beforeGap()
	if c.since != p.LeaderEpoch() || c.copied || m.cfg.Refused() {
		return coverage{}
	}
	if l := p.Log(); l.Thinned() > l.FirstSegment() && c.seam.thinned != l.Thinned() { // see findSeam
		return coverage{}
	}
	return m.lastCopies.limit(p.Key(), c.sharedWith(p.Log().Epochs()))
}

// trimTo returns the offset below which the broker may delete local segments, 0 if it keeps all.
//
// Segments go oldest first, and the first one that has to stay keeps all later ones. A segment goes
// only if it is sealed, and the bucket has its records from the log start on. It must also be older
// than local.retention.ms, or leave at least local.retention.bytes on the disk when it goes.
//
// Segments that were compacted go all together. One that stayed might lack the tombstone of a value
// that the bucket has.
func (h holdings) trimTo(has coverage) int64 {
	if !h.config.RemoteStorage {
		return 0
	}
	total := int64(0)
	for _, s := range h.local {
		total += s.Bytes
	}

	to := int64(0)
	for _, s := range h.local {
		if !s.Sealed || !has.holds(max(s.BaseOffset, h.logStart), s.EndOffset) {
			break
		}

		old := h.config.LocalRetentionMs >= 0 &&
			h.age(s.MaxTimestamp, s.Modified) > config.Milliseconds(h.config.LocalRetentionMs)
		much := h.config.LocalRetentionBytes >= 0 && total-s.Bytes >= h.config.LocalRetentionBytes
		if !old && !much {
			break
		}
		if s.EndOffset >= max(h.thinned, has.seam.from) {
			to = s.EndOffset
		}
		total -= s.Bytes
	}
	return to
}

// trim drops the local segments of a partition that end at or below offset.
func (m *Manager) trim(p *replica.Partition, offset int64) error {
	if l := p.Log(); l.Sealed() == 0 || offset <= l.FirstSegment() {
		return nil
	}
	n, size, err := p.Trim(offset)
	if err != nil {
		return fmt.Errorf("trimming local segments below %d: %w", offset, err)
	}
	m.metrics.trimmed(n, size)
	return nil
}
