package tiering

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"varve/commitlog"
	"varve/metadata"
)

// Uploads pass a damaged segment that no other replica could repair. Postgres keeps no note of
// that: a passed gap is any range of offsets before a live segment that the local log has and the
// bucket lacks. So every replica sees it, also after a restart. None trims its log beyond such a
// gap, no read of the bucket crosses it, and the first leader with sound bytes uploads it. See
// docs/design/0002-damage.md.

// passedGaps returns the passed gaps of a log whose first segment begins at first, by offset. rows
// are the live segments. It leaves out the gaps that lie wholly below logStart.
func passedGaps(rows []metadata.RemoteSegment, first, logStart int64) (gaps []gap) {
	for i := segmentOf(rows, max(first, logStart)); i < len(rows); i++ {
		g := gap{first, rows[i].BaseOffset}
		if i > 0 {
			g.from = max(first, rows[i-1].EndOffset)
		}
		if max(g.from, logStart) < g.to {
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// passedGapsOf is passedGaps for the log l.
func passedGapsOf(l *commitlog.Log, rows []metadata.RemoteSegment) []gap {
	return passedGaps(rows, l.FirstSegment(), l.LogStart())
}

// passedGaps is the function of that name, but unpacks the rows only if they have such a gap.
func (p *packedRows) passedGaps(first, logStart int64) []gap {
	if p.gapless <= max(first, logStart) {
		return nil
	}
	return passedGaps(p.rows(), first, logStart)
}

// followsOtherRecords reports whether the live segment before the passed gap g has other records
// than l: l got them in a later leader epoch than that of the upload. A restore of Postgres may
// bring back a segment that the leader has replaced. Histories are compared by the newest segment
// only, so nobody would notice this one once the gap is filled.
func followsOtherRecords(l *commitlog.Log, rows []metadata.RemoteSegment, g gap) bool {
	i := segmentOf(rows, g.from) - 1
	return i >= 0 && rows[i].EndOffset > l.LocalStart() &&
		epochAt(l.Epochs(), rows[i].EndOffset-1) > rows[i].LeaderEpoch
}

// anyFollowsOtherRecords reports whether followsOtherRecords holds for a passed gap of l. Then the
// segments before the gap must not be written again, for that would give them the leader's epoch.
func anyFollowsOtherRecords(l *commitlog.Log, rows []metadata.RemoteSegment) bool {
	return slices.ContainsFunc(passedGapsOf(l, rows), func(g gap) bool { return followsOtherRecords(l, rows, g) })
}

// A passedPart is what a local segment has of a passed gap. Another leader may have sealed its
// segments at other offsets, so that this is less than the segment.
type passedPart struct {
	segment commitlog.SegmentInfo
	gap
}

// passedParts returns what the local segments have of gaps, as far as it reaches beyond logStart.
func passedParts(local []commitlog.SegmentInfo, gaps []gap, logStart int64) (parts []passedPart) {
	for _, g := range gaps {
		for _, s := range local {
			if part := (gap{max(g.from, s.BaseOffset), min(g.to, s.EndOffset)}); max(part.from, logStart) < part.to {
				parts = append(parts, passedPart{s, part})
			}
		}
	}
	return parts
}

// localBounds are where the files of a log begin, and where its readable records do.
type localBounds struct{ first, logStart int64 }

// boundsOf returns the bounds of the log of tp. Without a log here, no gap lies within the result.
func (m *Manager) boundsOf(tp metadata.TopicPartition) localBounds {
	if m.cfg.Partitions != nil {
		if p, err := m.cfg.Partitions.Partition(tp); err == nil {
			return localBounds{p.Log().FirstSegment(), p.Log().LogStart()}
		}
	}
	return localBounds{first: math.MaxInt64}
}

// limit returns how far a reader of rows may get from offset from on: up to upTo, or to the next
// passed gap. The caller has to get b before rows, because a gap may be filled and trimmed between
// the two.
func (b localBounds) limit(rows []metadata.RemoteSegment, from, upTo int64) int64 {
	if upTo <= b.first {
		return upTo
	}
	if gaps := passedGaps(rows, b.first, max(b.logStart, from)); len(gaps) > 0 {
		return min(upTo, gaps[0].from)
	}
	return upTo
}

// unrepaired has the base offsets of the damaged segments whose repair has been tried.
type unrepaired struct{ sync.Map } // []int64 by metadata.TopicPartition

func (u *unrepaired) has(tp metadata.TopicPartition, base int64) bool {
	bases, found := u.Load(tp)
	return found && slices.Contains(bases.([]int64), base)
}

// set replaces what is known of tp. It returns true if one of bases is new.
func (u *unrepaired) set(tp metadata.TopicPartition, bases []int64) (grown bool) {
	grown = slices.ContainsFunc(bases, func(base int64) bool { return !u.has(tp, base) })
	u.Store(tp, bases)
	return grown
}

// retainOnly forgets every partition that is not wanted.
func (u *unrepaired) retainOnly(wanted func(metadata.TopicPartition) bool) {
	for tp := range u.Range {
		if !wanted(tp.(metadata.TopicPartition)) {
			u.Delete(tp)
		}
	}
}

func isDamaged(l *commitlog.Log, base int64) bool {
	return slices.ContainsFunc(l.Damaged(), func(d commitlog.Damage) bool { return d.BaseOffset == base })
}

// mayHaveGaps reports whether uploads may leave gaps in p, and fill them. The segments of a log
// that was compacted count only together.
func mayHaveGaps(p partition) bool {
	c := p.Config()
	return c.RemoteStorage && !c.CleanupCompact && p.Log().Thinned() <= p.Log().FirstSegment()
}

// mayPass reports whether uploads may go on behind the sealed segment s. The upload behind it may
// still have to wait (checkDoubts).
func (m *Manager) mayPass(p partition, s commitlog.SegmentInfo) bool {
	l := p.Log()
	if !m.unrepaired.has(p.Key(), s.BaseOffset) || !isDamaged(l, s.BaseOffset) || !mayHaveGaps(p) {
		return false
	}

	// An old broker would lead consumers past the gap, and would never fill it.
	return m.checkLevel() == nil
}

// uploadPassed uploads the oldest sound part of the passed gaps that end at or below offset upTo.
// found is false if there is none. rows are the live segments, and p's log must have their history
// up to upTo.
func (m *Manager) uploadPassed(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	upTo int64) (found bool, err error) {
	l := p.Log()
	gaps := slices.DeleteFunc(passedGapsOf(l, rows), func(g gap) bool {
		return g.to > upTo || followsOtherRecords(l, rows, g)
	})
	if len(gaps) == 0 || !mayHaveGaps(p) || p.Config().RemoteCopyDisabled {
		return false, nil
	}

	for _, part := range passedParts(l.Segments(), gaps, l.LogStart()) {
		base := part.segment.BaseOffset
		if !part.segment.Sealed || isDamaged(l, base) {
			continue
		}

		// Retention removes live segments a moment before it raises the log start here, which looks
		// like a gap. This call raises nothing, and returns the log start that Postgres has.
		logStart, err := m.cfg.Ledger.RaiseLogStart(ctx, p.Key(), m.cfg.Self, epoch, 0)
		if err != nil {
			return false, err
		}
		if part.to <= logStart {
			continue
		}

		err = m.uploadSegment(ctx, p, epoch, segmentPart{base, part.from, part.to}, rows, false)
		if errors.Is(err, errDoubtful) {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("uploading [%d, %d), which uploads had passed: %w", part.from, part.to, err)
		}
		m.log.Info("records that uploads had skipped are in the bucket", "topic", p.Topic(), "partition",
			p.Key().Partition, "first_offset", part.from, "end_offset", part.to)
		return true, nil
	}
	return false, nil
}

// savePassed uploads the passed gaps of which the log of tp has a sound copy. An unclean election
// has made this broker the leader, which may be about to give up its log and go on where rows end.
// epochs are the leader epochs of rows.
func (m *Manager) savePassed(ctx context.Context, tp metadata.TopicPartition, rows []metadata.RemoteSegment,
	epochs []commitlog.EpochEntry) error {
	if m.cfg.Partitions == nil || m.evicted.Load() {
		return nil
	}
	p, err := m.cfg.Partitions.Partition(tp)
	if err != nil {
		return nil // there is no log to save anything from
	}

	// What the log shares with the bucket's history is committed, whatever its high watermark says.
	// A log that shares all of it stays, and its gaps are uploaded as usual.
	l := p.Log()
	shared := coverage{to: min(l.End(), tieredEnd(rows)), epochs: epochs}.sharedWith(l.Epochs()).to
	gaps := passedGapsOf(l, rows)
	if shared == tieredEnd(rows) || len(gaps) == 0 || gaps[0].to > shared {
		return nil
	}
	if err := p.RollIfDue(time.Now(), -1); err != nil {
		return err
	}

	for {
		// After an error the caller tries again, and leaves out what was found damaged. Damage
		// that the log does not note would keep the partition offline for ever.
		damaged := len(l.Damaged())
		found, err := m.uploadPassed(ctx, p, p.LeaderEpoch(), rows, shared)
		if isLocalDamage(err) && len(l.Damaged()) == damaged {
			return nil
		}
		if !found {
			return err
		}
		if rows, err = m.catalog.ensure(ctx, tp); err != nil {
			return err
		}
	}
}
