package logcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
	"varve/tiering/internal/upload"
)

// A new copy needs every segment of the log. While one of them is damaged, the old copy stays, and
// gets the segments that have all their records.
//
// If nobody can repair the damage, uploads pass the segments that cannot be added. The copy has a
// gap then, as it has when the bucket has lost an object: it may lack tombstones, and whoever loads
// it says so. The first leader with a sound log replaces it (hasGap).

// damageOf returns the damaged segments of l that a new copy would need.
func damageOf(l *commitlog.Log) []commitlog.Damage {
	return slices.DeleteFunc(l.Damaged(), func(d commitlog.Damage) bool {
		return !d.Sealed || d.EndOffset <= l.LogStart()
	})
}

// checkSound returns the error of a damaged segment that prevents a new copy of p's log. Without
// that check each pass would upload all that lies before the segment.
func (c *Copier) checkSound(p tier.Partition) error {
	damaged := damageOf(p.Log())
	if len(damaged) == 0 {
		return nil
	}
	if d := damaged[0]; c.States.NoteUnsound(p.Key()) {
		c.Log.Warn("a new copy of a compacted log waits for a damaged segment", "topic", p.Topic(), "partition",
			p.Key().Partition, "first_offset", d.BaseOffset, "end_offset", d.EndOffset,
			"hint", "the bucket keeps the old copy, also its deleted values, until the segment is repaired")
	}
	return fmt.Errorf("making a new copy: %w", damaged[0].Err)
}

// addDespiteDamage adds a segment to the copy that rows are, although UploadNext has refused that.
// damage is why no new copy can be made. It is returned if nothing can be added either.
//
// A pass of compaction that fails at the damage has changed nothing behind it. But the log counts
// as compacted as far as that pass has read. So each segment is tried before it is passed.
func (c *Copier) addDespiteDamage(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	damage error) (again bool, err error) {
	o := p.Offsets()
	if found, err := c.AddRemoved(ctx, p, epoch, rows, o.LogStart); found || err != nil {
		return found, err
	}
	if max(manifest.TieredEnd(rows), o.LogStart) < o.LocalStart {
		return false, damage
	}

	local := p.Log().Segments()
	s, from, ok := upload.NextUpload(local, manifest.TieredEnd(rows), o, 0)
	for passed := from; ok; s, from, ok = upload.NextUpload(local, s.EndOffset, o, 0) {
		err := c.addWhole(ctx, p, epoch, upload.RestOf(s, from), rows)
		if err == nil && passed < from {
			c.Log.Warn("the copy of a compacted log has skipped records", "topic", p.Topic(), "partition",
				p.Key().Partition, "first_offset", passed, "end_offset", from,
				"hint", "repair the damaged segment: if the disks are lost before, deleted keys may return")
		}
		if !errors.Is(err, upload.ErrCompacted) && !upload.IsLocalDamage(err) {
			return err == nil, err
		}
		if !c.mayLeaveGap(p) {
			break
		}
	}
	return false, damage
}

// mayLeaveGap reports whether the copy of p's log may get a gap.
func (c *Copier) mayLeaveGap(p tier.Partition) bool {
	// Only a log that is on the disk as a whole fills the gap by a new copy.
	l := p.Log()
	if !p.Config().RemoteCopy || l.LocalStart() > l.LogStart() {
		return false
	}

	// Recovery has made the transaction indexes without the damaged batch, and they may lack its
	// abort.
	if _, lacking := l.Lacking(); lacking {
		return false
	}

	// A repair that succeeds makes the gap needless.
	return slices.ContainsFunc(damageOf(l), func(d commitlog.Damage) bool {
		return c.Unrepaired.Has(p.Key(), d.BaseOffset)
	})
}

// reportGaps logs once, and records as a loss, that consumers of p get a copy with a gap. rows are the
// live segments. A gap at the log start or before the local log is left to closeGap.
func (c *Copier) reportGaps(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment,
	o replica.Offsets) (err error) {
	for i := 1; i < len(rows); i++ {
		g := manifest.Gap{From: max(rows[i-1].EndOffset, o.LogStart), To: min(rows[i].BaseOffset, o.LocalStart)}
		if g.From < g.To && c.States.NoteGap(p.Key(), g.To) {
			c.Log.Error("a compacted log has begun anew from a copy with a gap", "topic", p.Topic(), "partition",
				p.Key().Partition, "first_offset", g.From, "end_offset", g.To,
				"hint", "deleted keys may return, and others may be missing or have older values")
		}
		if g.From < g.To && p.Leading() {
			err = cmp.Or(err, c.RecordGap(ctx, p.Key(), p.LeaderEpoch(), g))
		}
	}
	return err
}

// addWhole adds a part of a segment to the copy that rows are, however far the log counts as
// compacted. The error is ErrCompacted if the part lacks records, or if it cannot tell how a
// transaction of rows has ended.
func (c *Copier) addWhole(ctx context.Context, p tier.Partition, epoch int32, part upload.SegmentPart,
	rows []metadata.RemoteSegment) error {
	ctx, cancel := c.UploadTime(ctx)
	defer cancel()

	u, err := c.OpenUpload(ctx, p, part)
	if err != nil {
		return err
	}
	defer u.Release()

	if !u.Sum.Whole {
		return upload.ErrCompacted
	}
	if err := c.joinTransactions(ctx, p, rows, u); err != nil {
		return err
	}

	u.Segment.Reason = metadata.CopyOfCompacted
	if err := c.AddUpload(ctx, p, epoch, u, rows); err != nil {
		return fmt.Errorf("uploading [%d, %d): %w", u.Segment.BaseOffset, u.Segment.EndOffset, err)
	}
	return nil
}

// joinTransactions makes u list the aborts of the transactions that are open at the end of rows,
// because compaction may have taken these from the index of p's log. It returns ErrCompacted if it
// cannot be sure of one.
func (c *Copier) joinTransactions(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment,
	u *upload.Upload) error {
	l := p.Log()

	// A restore from an older backup may put u behind segments that are not live any more.
	if len(rows) == 0 {
		if base := u.Segment.BaseOffset; base > 0 && l.Thinned() > base {
			return upload.ErrCompacted
		}
		return nil
	}

	// The records of rows are all removed then, and never come back together with those of u.
	last := &rows[len(rows)-1]
	if last.EndOffset < u.Segment.BaseOffset && u.Segment.BaseOffset <= l.LogStart() {
		return nil
	}

	state, err := segment.FetchState(ctx, c.Config.Bucket, last)
	c.NoteDamage(ctx, last, err)
	if err != nil && c.Ownership.IsLost(ctx, err) {
		return upload.ErrCompacted
	}
	if err != nil {
		return err
	}
	open, err := segment.OpenTransactions(last, state)
	if err != nil || len(open) == 0 {
		return err
	}
	if last.EndOffset < u.Segment.BaseOffset {
		return c.checkGap(ctx, p, rows, u.Segment.BaseOffset)
	}
	return takeOver(u, open, segment.EpochAt(state.LeaderEpochs, last.EndOffset-1))
}

// checkGap returns ErrCompacted if a gap from the end of rows to offset to may have the marker that
// aborts records of rows. Without the marker they would count as committed.
func (c *Copier) checkGap(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment, to int64) error {
	// If a segment may be added, the log's index has all these aborts.
	if err := c.CheckAddable(ctx, p, rows); err != nil {
		return err
	}
	from := manifest.TieredEnd(rows)
	aborted, err := p.Log().Aborted(from, from)
	if slices.ContainsFunc(aborted, func(a commitlog.AbortedTxn) bool { return a.LastOffset < to }) {
		return upload.ErrCompacted
	}
	return err
}

// takeOver lists in u the aborts of the transactions that are open where it begins. The record
// before u is of leader epoch before. The error is ErrCompacted if u may lack one of them.
func takeOver(u *upload.Upload, open []segment.Transaction, before int32) error {
	// An unclean election may have lost a marker. The producer's next one would be taken for it.
	if segment.EpochAt(u.Sum.Epochs, u.Segment.EndOffset-1) != before {
		return upload.ErrCompacted
	}

	left, err := listAborts(u, open)
	if err != nil {
		return err
	}

	// Whoever adds the next segment learns from this one what is open.
	known, err := segment.OpenTransactions(&u.Segment, &u.Bundle)
	if err != nil || slices.ContainsFunc(left, func(t segment.Transaction) bool { return !slices.Contains(known, t) }) {
		return upload.ErrCompacted
	}
	return nil
}
