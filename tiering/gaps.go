package tiering

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"varve/internal/jobs"
	"varve/metadata"
	"varve/replica"
)

// gapInterval is how often led logs are searched for gaps. Consumers that reach one wait meanwhile.
const gapInterval = time.Second

// A gap is a range of offsets from the log start on that are neither in the bucket nor in the
// leader's log: old segment files were removed by hand, or the database was restored from a backup
// that does not know what was uploaded since.
type gap struct{ from, to int64 }

// gapOf returns the gap at the log start, or else the one between the bucket's end and the local
// log. Without a gap, from equals to.
func gapOf(rows []metadata.RemoteSegment, o replica.Offsets) gap {
	// Consumers can read from the first offset that either tier has.
	first := o.LocalStart
	if i := segmentOf(rows, o.LogStart); i < len(rows) {
		first = min(first, rows[i].BaseOffset)
	}
	if first > o.LogStart {
		return gap{o.LogStart, first}
	}

	end := max(tieredEnd(rows), o.LogStart)
	return gap{end, max(end, o.LocalStart)}
}

// foundGap is the gap that the last search has found in a partition.
type foundGap struct {
	gap
	told   bool // it was logged why the gap stays
	closed bool // nothing is left to do: no replica has the records, or one that has them is to lead
}

// lostRanges are the gaps that nothing can fill. Readers pass over them.
type lostRanges struct{ sync.Map } // gap by metadata.TopicPartition

// has reports whether the record at offset is lost for good.
func (l *lostRanges) has(tp metadata.TopicPartition, offset int64) bool {
	return l.lastLeft(tp, offset) != offset
}

// lastLeft returns the last offset up to offset whose record is not lost for good.
func (l *lostRanges) lastLeft(tp metadata.TopicPartition, offset int64) int64 {
	if lost, ok := l.Load(tp); ok && offset >= lost.(gap).from && offset < lost.(gap).to {
		return lost.(gap).from - 1
	}
	return offset
}

// closeGaps deals with what is missing of the logs that are led here (closeGap).
func (m *Manager) closeGaps(ctx context.Context) (failed error) {
	if m.cfg.Refused() { // the right database may come back, and know segments there
		return jobs.ErrSkipped
	}
	found := map[metadata.TopicPartition]foundGap{}
	m.cfg.Partitions.Each(func(p *replica.Partition) {
		// A log with all of its records on the local disk has no gap, and costs no query.
		o := p.Offsets()
		if o.LocalStart <= o.LogStart {
			return
		}

		// Nearly always the bucket has the rest. The catalog tells that without unpacking the rows.
		now := m.gaps[p.Key()] // kept while Postgres is away, lest it is told again
		if now == (foundGap{}) && m.catalog.covers(p.Key(), o.LogStart, o.LocalStart) {
			return
		}

		if ctx.Err() == nil && failed == nil {
			var err error
			if now, err = m.closeGap(ctx, p, now); err != nil {
				failed = fmt.Errorf("%s-%d: %w", p.Topic(), p.Key().Partition, err)
			}
		}

		if now != (foundGap{}) {
			found[p.Key()] = now
		}
	})

	// Readers must not pass over a range any longer if this search has not found it to be lost.
	m.gone.Range(func(tp, _ any) bool {
		if !found[tp.(metadata.TopicPartition)].closed {
			m.gone.Delete(tp)
		}
		return true
	})
	m.gaps = found
	return failed
}

// closeGap searches p's log for a gap, and closes it if the last search has seen the same one. A
// gap that is new may be none: retention removes segments a moment before it raises the log start
// here. The result is what this search has found.
//
//   - If another replica has the records, it is to lead, and this one copies them.
//   - While a replica that is in sync or eligible does not answer, the gap stays: it may have them.
//   - If nobody has them, the log start rises to the end of a gap that begins there. While a
//     restore is pending, that waits for an operator. Readers pass over any other gap.
//
// Offsets of segments that Postgres knows are no gap, whether the bucket answers or not. Postgres
// refuses to raise the log start for a leader epoch that is over, and while brokers compare the
// database with what they remember.
func (m *Manager) closeGap(ctx context.Context, p *replica.Partition, seen foundGap) (foundGap, error) {
	epoch := p.LeaderEpoch()

	// A gap that was found before may be closed now. That takes the rows as they are,
	// not as they are remembered.
	known := m.catalog.ensure
	if seen.to > 0 && !seen.closed {
		known = m.catalog.load
	}
	rows, err := known(ctx, p.Key())
	if err != nil {
		return seen, err
	}

	o := p.Offsets()
	found := foundGap{gap: gapOf(rows, o)}
	switch {
	case found.from == found.to:
		return foundGap{}, nil
	case found.gap != seen.gap || found.to > o.HighWatermark:
		return found, nil
	case seen.closed:
		return seen, nil
	}

	found = seen
	found.closed, err = m.leaveToOthers(ctx, p, found.gap)
	if err != nil {
		m.tellOnce(p, &found, err)
		return found, nil
	}
	if found.closed {
		return found, nil
	}

	log := m.log.With("topic", p.Topic(), "partition", p.Key().Partition, "first_offset", found.from, "end_offset",
		found.to)

	// The log start cannot pass such a gap without giving up the records before it.
	if found.from > o.LogStart {
		log.Warn("records are neither in the bucket nor in any log", "hint", "readers pass over them")
		m.gone.Store(p.Key(), found.gap)
		found.closed = true
		return found, nil
	}

	// A restore has not found the first segments, and their objects may come back.
	if ledger, knows := m.cfg.Ledger.(restoreLedger); knows && len(rows) > 0 && m.isRestorePending() {
		accepted, err := ledger.IsLossAccepted(ctx, p.Key(), found.from, found.to)
		if err == nil && !accepted && !found.told {
			found.told = true
			log.Warn("consumers wait for the first records of a log", "hint",
				"bring their objects back and restore again, or give them up with varve tier accept-loss")
		}
		if !accepted {
			return found, err
		}
	}

	if _, err := m.cfg.Ledger.RaiseLogStart(ctx, p.Key(), m.cfg.Self, epoch, found.to); err != nil {
		return found, fmt.Errorf("raising the log start to %d: %w", found.to, err)
	}
	log.Warn("the first records of a log are gone", "hint", "the log begins after them now")
	return foundGap{}, p.SetLogStart(found.to)
}

// leaveToOthers has another replica lead if it has some of the records that p's log lacks. An error
// says that a replica that is in sync or eligible has not answered.
func (m *Manager) leaveToOthers(ctx context.Context, p partition, lacks gap) (left bool, err error) {
	first, err := p.FirstElsewhere(ctx)
	if err != nil || first >= lacks.to {
		return false, err
	}

	m.log.Warn("another replica has records that the leader's log lacks", "topic", p.Topic(), "partition",
		p.Key().Partition, "first_offset", lacks.from, "end_offset", lacks.to, "hint", "that one is to lead")
	p.LacksFrom(lacks.from)
	return true, nil
}

// tellOnce tells the operator of a gap that cannot be closed because a replica does not answer.
func (m *Manager) tellOnce(p *replica.Partition, found *foundGap, err error) {
	if found.told {
		return
	}
	found.told = true

	help := "start the other replica's broker"
	if old, is := errors.AsType[*replica.OldBrokerError](err); is {
		help = fmt.Sprintf("upgrade broker %d", old.ID)
	}
	m.log.Error("the leader's log lacks records", "topic", p.Topic(), "partition", p.Key().Partition, "first_offset",
		found.from, "end_offset", found.to, "error", err,
		"hint", help+"; or give the records up with kafka-delete-records up to end_offset")
}

// isRestorePending reports whether the cluster was restored, and no operator has accepted that yet.
func (m *Manager) isRestorePending() bool {
	return m.cfg.Image != nil && m.cfg.Image().PendingRestore != nil
}
