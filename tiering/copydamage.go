package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"varve/commitlog"
	"varve/metadata"
)

// A new copy needs every segment of the log. While one of them is damaged, the old copy stays, and
// gets the segments that have all their records.

// damageOf returns the damaged segments of l that a new copy would need.
func damageOf(l *commitlog.Log) []commitlog.Damage {
	return slices.DeleteFunc(l.Damaged(), func(d commitlog.Damage) bool {
		return !d.Sealed || d.EndOffset <= l.LogStart()
	})
}

// checkSound returns the error of a damaged segment that prevents a new copy of p's log. Without
// that check each pass would upload all that lies before the segment.
func (m *Manager) checkSound(p partition) error {
	damaged := damageOf(p.Log())
	if len(damaged) == 0 {
		return nil
	}
	if d := damaged[0]; m.copies.noteUnsound(p.Key()) {
		m.log.Warn("a new copy of a compacted log waits for a damaged segment", "topic", p.Topic(), "partition",
			p.Key().Partition, "first_offset", d.BaseOffset, "end_offset", d.EndOffset,
			"hint", "the bucket keeps the old copy, also its deleted values, until the segment is repaired")
	}
	return fmt.Errorf("making a new copy: %w", damaged[0].Err)
}

// addDespiteDamage adds the next segment to the copy that rows are, although uploadNext has refused
// that. damage is why no new copy can be made. It is returned if nothing can be added either.
//
// A pass of compaction that fails at the damage has changed nothing behind it. But the log counts
// as compacted as far as that pass has read.
func (m *Manager) addDespiteDamage(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	damage error) (again bool, err error) {
	o := p.Offsets()
	s, from, ok := nextUpload(p.Log().Segments(), tieredEnd(rows), o)
	if !ok || max(tieredEnd(rows), o.LogStart) < o.LocalStart {
		return false, damage
	}

	err = m.addWhole(ctx, p, epoch, restOf(s, from), rows)
	if errors.Is(err, errCompacted) {
		return false, damage
	}
	return err == nil, err
}

// addWhole adds a part of a segment to the copy that rows are, however far the log counts as
// compacted. The error is errCompacted if the part lacks records, or if it cannot tell how a
// transaction of rows has ended.
func (m *Manager) addWhole(ctx context.Context, p partition, epoch int32, part segmentPart,
	rows []metadata.RemoteSegment) error {
	ctx, cancel := m.uploadTime(ctx)
	defer cancel()

	u, err := m.openUpload(p, epoch, part)
	if err != nil {
		return err
	}
	defer u.sealed.Release()

	if !u.sum.Whole {
		return errCompacted
	}
	if err := m.joinTransactions(ctx, p.Log(), rows, u); err != nil {
		return err
	}

	u.row.Reason = metadata.CopyOfCompacted
	if err = m.send(ctx, p, u); err == nil {
		err = m.commitUpload(ctx, u, tieredEnd(rows))
	}
	if err != nil {
		m.catalog.doubt(p.Key()) // the commit's outcome may be unknown: read it again
		return fmt.Errorf("uploading [%d, %d): %w", u.row.BaseOffset, u.row.EndOffset, err)
	}
	return nil
}

// joinTransactions makes u list the aborts of the transactions that are open at the end of rows,
// because compaction may have taken these from the index of l. It returns errCompacted if it
// cannot be sure of one.
func (m *Manager) joinTransactions(ctx context.Context, l *commitlog.Log, rows []metadata.RemoteSegment,
	u *upload) error {
	// A restore from an older backup may put u behind segments that are not live any more.
	if len(rows) == 0 {
		if base := u.row.BaseOffset; base > 0 && l.Thinned() > base {
			return errCompacted
		}
		return nil
	}

	// The records of rows are all removed then, and never come back together with those of u.
	last := &rows[len(rows)-1]
	if last.EndOffset < u.row.BaseOffset && u.row.BaseOffset <= l.LogStart() {
		return nil
	}

	state, err := fetchState(ctx, m.cfg.Bucket, last)
	if err != nil && m.lost(ctx, err) {
		return errCompacted
	}
	if err != nil {
		return err
	}
	open, err := openTransactions(last, state)
	if err != nil || len(open) == 0 {
		return err
	}
	return u.takeOver(open, epochAt(state.LeaderEpochs, last.EndOffset-1))
}

// takeOver lists in u the aborts of the transactions that are open where it begins. The record
// before u is of leader epoch before. The error is errCompacted if u may lack one of them.
func (u *upload) takeOver(open []transaction, before int32) error {
	// An unclean election may have lost a marker. The producer's next one would be taken for it.
	if epochAt(u.sum.Epochs, u.row.EndOffset-1) != before {
		return errCompacted
	}

	left, err := u.listAborts(open)
	if err != nil {
		return err
	}

	// Whoever adds the next segment learns from this one what is open.
	known, err := openTransactions(&u.row, &Bundle{Producers: u.sealed.ProducerSnapshot})
	if err != nil || slices.ContainsFunc(left, func(t transaction) bool { return !slices.Contains(known, t) }) {
		return errCompacted
	}
	return nil
}
