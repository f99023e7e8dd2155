package logcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
	"varve/tiering/internal/upload"
)

// The brokers' disks keep a compacted log as a whole: compaction works there, and consumers read
// there. The bucket has a copy for replicas that have lost their disks.
//
// A consumer that reads the copy from its beginning has to find the last value of each key below
// its end, and no value that was deleted. Each replica compacts for itself, and a compacted segment
// lacks records in favour of later ones, and tombstones whose time has passed. Beside segments of
// another replica, or of another moment, it could leave out a key, or bring back a value that a
// tombstone has removed. So the copy changes in two ways only:
//
//  1. A segment that has every record of its offsets is added at the end. It takes nothing from the
//     copy, and has all that happened since. Compaction leaves a new segment alone for a while, so
//     that this is what mostly happens.
//  2. All segments that the leader has at one moment take the place of the live ones, in one
//     transaction. They reach at least as far as anybody's compaction has looked for later records,
//     and to the markers of the transactions that it has seen.
//
// That holds whatever the topic's policy is now: what counts is what was done to the log.
//
// A log that does not begin at the log start has all tombstones from its beginning on. So it may
// follow the older segments of any copy. Three rules keep that true:
//
//   - Compaction keeps the tombstones of such a log (commitlog.Log.Clean).
//   - Older segments come back to it all at once, from one copy (rehydrate).
//   - Compacted segments leave a disk all at once (holdings.TrimTo).
//
// A restore takes one copy with what was added to it, and nothing of another (CopyChains). So does
// whoever brings removed records back (metadata.EndOfCopy).
//
// Aborted transactions need rules of their own, which are in aborts.go. A damaged local segment
// may leave a gap in the copy: see damage.go. Removed records are added by removed.go.

// UpdateCopy takes the next step to bring the copy of p's log up to date. rows are the live
// segments. differs says that the bucket has records of another history than the log's. again is
// false if there is nothing more to do for now.
func (c *Copier) UpdateCopy(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	differs bool) (again bool, err error) {
	// Copies may have been switched off since the caller looked.
	cfg := p.Config()
	if cfg.RemoteCopyDisabled || !cfg.InBucket() {
		return false, nil
	}
	if err := c.CheckLevel(); err != nil && cfg.RemoteCopy {
		c.States.UpgradeTold.Do(func() {
			c.Log.Info("copies of compacted topics wait for the upgrade", "error", err)
		})
		return false, nil
	}
	o := p.Offsets()
	l := p.Log()

	// The log has lost its end. What is left does not reach as far as the copy, which has to go
	// first.
	if differs && o.End < manifest.TieredEnd(rows) {
		return true, c.Disown(ctx, p, epoch, rows, o.LocalStart)
	}
	if differs {
		return c.replaceCopy(ctx, p, epoch, rows)
	}

	// Without RemoteCopy the topic is not compacted any more: see coverage.copied.
	now := time.Now()
	state := c.States.Get(p.Key(), now)
	urgent := !cfg.RemoteCopy || hasDamaged(rows, state.Damaged, o)

	// A log that is compacted all the time is not uploaded all the time.
	rested := now.Sub(state.Replaced) >= copyPause(l.Size(), config.Milliseconds(cfg.UploadMaxAgeMs))
	readable := rows[manifest.SegmentOf(rows, o.LogStart):] // retention takes out the others
	local := slices.DeleteFunc(l.Segments(), func(s commitlog.SegmentInfo) bool { return s.EndOffset <= o.LogStart })
	due := hasGap(rows, o.LogStart) || outgrown(readable, local, now.Sub(state.Since))
	if urgent || rested && o.LocalStart <= o.LogStart && due {
		// If a damaged segment prevents the new copy, the old one grows (damage.go).
		if again, err = c.replaceCopy(ctx, p, epoch, rows); !upload.IsLocalDamage(err) {
			return again, err
		}
	}

	again, err = c.UploadNext(ctx, p, epoch, rows, true)
	if errors.Is(err, upload.ErrCompacted) {
		if !rested && !urgent {
			return false, nil
		}
		again, err = c.replaceCopy(ctx, p, epoch, rows)
	}
	if upload.IsLocalDamage(err) {
		return c.addDespiteDamage(ctx, p, epoch, rows, err)
	}
	return again, err
}

// CheckAddable returns ErrCompacted if the segment of p's log that follows rows, the live ones,
// must not be added to them.
func (c *Copier) CheckAddable(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment) error {
	l := p.Log()
	tiered := manifest.TieredEnd(rows)
	if l.Thinned() > max(tiered, l.LogStart()) {
		return upload.ErrCompacted
	}

	// The log may have been copied from one that had lost the records of an aborted transaction.
	// Then it has the marker, but its index does not tell readers to leave out the records that the
	// bucket has. What this broker has written as the leader is not affected.
	// After an unclean election it may lack the marker, too, and end where the bucket does.
	everCompacted := p.Config().RemoteCopy || l.Thinned() > max(l.LogStart(), l.RemoteCompacted())
	led := ledFrom(l.Epochs())
	knowsAll := tiered > led || tiered == led && l.Thinned() <= l.FirstSegment()
	if len(rows) == 0 || knowsAll || !everCompacted {
		return nil
	}
	last := &rows[len(rows)-1]
	snapshot, err := segment.FetchProducers(ctx, c.Config.Bucket, last)
	c.NoteDamage(ctx, last, err)
	if err != nil && !c.Ownership.IsLost(ctx, err) {
		return err
	}
	if err != nil || segment.IsOpenBelow(snapshot, tiered) {
		return upload.ErrCompacted
	}
	return nil
}

// replaceCopy puts the log as it is now in the place of its copy, or takes a step that has to come
// before. done is false if it has to wait.
func (c *Copier) replaceCopy(ctx context.Context, p tier.Partition, epoch int32,
	rows []metadata.RemoteSegment) (done bool, err error) {
	if err := c.checkSound(p); err != nil {
		return false, err
	}
	ctx, release, ok := c.holdCompaction(ctx, p)
	if !ok { // it is under way: the next pass finds its result
		return false, nil
	}
	defer release()

	// The new copy leaves removed records out, so the old one gets them first.
	plan, ready, err := c.prepareCopy(p, rows)
	if err != nil {
		return false, err
	}
	if found, err := c.AddRemoved(ctx, p, epoch, rows, plan.logStart); found || !ready || err != nil {
		return found, err
	}
	ctx, cancel := c.UploadTime(ctx)
	defer cancel()

	started := time.Now()
	edit := c.EditOf(p, epoch, metadata.CauseSnapshot, manifest.IDsOf(plan.old)...)
	if err := c.stageCopy(ctx, p, plan, &edit); err != nil {
		for _, row := range edit.Add {
			c.Publisher.Discard(ctx, row)
		}
		return false, whyGivenUp(ctx, err)
	}
	if err := c.Publisher.Commit(ctx, edit); err != nil {
		return false, fmt.Errorf("replacing the copy of a compacted log: %w", err)
	}

	c.States.NoteReplaced(p.Key(), time.Now())
	c.Log.Info("the bucket has a new copy of a compacted log", "topic", p.Topic(), "partition", p.Key().Partition,
		"end_offset", manifest.TieredEnd(edit.Add), "segments", len(edit.Add), "took", time.Since(started))
	return true, nil
}

// copyDelay is for how many passes of uploads compaction waits after a copy was not ready.
const copyDelay = 4

// prepareCopy plans the replacement of rows, and seals the active segment if the copy needs that.
// ready is false until all that it needs is below the last stable offset.
//
// REQUIRES: the log is not compacted meanwhile.
func (c *Copier) prepareCopy(p tier.Partition,
	rows []metadata.RemoteSegment) (plan copyPlan, ready bool, err error) {
	// While a sealed segment waits for a transaction, another one would not help.
	l := p.Log()
	plan, ready, err = planOf(p, rows)
	if local := l.Segments(); !ready && err == nil && local[len(local)-1].BaseOffset <= p.Offsets().LastStable {
		if err := p.RollIfDue(time.Now(), 0); err != nil {
			return plan, false, fmt.Errorf("sealing the end of a copy: %w", err)
		}
		plan, ready, err = planOf(p, rows)
	}

	// If compaction went on, the copy would have to reach further each time, and might never be
	// ready.
	var until time.Time
	if !ready && err == nil {
		until = time.Now().Add(copyDelay * c.Config.TaskInterval)
	}
	l.DelayCompaction(until)
	return plan, ready, err
}

// planOf plans the replacement of rows by p's log as it is sealed now.
func planOf(p tier.Partition, rows []metadata.RemoteSegment) (plan copyPlan, ready bool, err error) {
	// What this log got from another leader may lack records in favour of any that it had then.
	l := p.Log()
	plan = planCopy(rows, l.Segments(), p.Offsets(), min(max(l.Thinned(), ledFrom(l.Epochs())), l.End()))
	if !plan.ready() {
		return plan, false, nil
	}

	// Compaction has removed values in favour of those of committed transactions. A copy without
	// the marker would have neither.
	base := plan.by[len(plan.by)-1].BaseOffset
	last, err := l.OpenSealed(base, base)
	if err != nil {
		return plan, false, err
	}
	defer last.Release()
	return plan, !segment.IsOpenBelow(last.ProducerSnapshot, l.Thinned()), nil
}

// stageCopy stages the segments of a plan for edit, which removes plan.old so far. What the bucket
// has already stays, except for the last segment: its bundle lists all of them, from which a restore
// knows that they are complete.
//
// REQUIRES: the log is not compacted meanwhile.
func (c *Copier) stageCopy(ctx context.Context, p tier.Partition, plan copyPlan, edit *metadata.SegmentEdit) error {
	open, err := c.openBehind(ctx, p.Log(), plan.before)
	if err != nil {
		return err
	}
	damaged := c.States.Get(p.Key(), time.Now()).Damaged
	all := manifest.IDsOf(plan.before)
	handsOver := c.handsOver(p)

	for n, s := range plan.by {
		last := n == len(plan.by)-1
		u, err := c.OpenUpload(ctx, p, upload.RestOf(s, max(s.BaseOffset, plan.from)))
		if err != nil {
			return err
		}
		if open, err = listAborts(u, open); err != nil {
			u.Release()
			return err
		}

		// Once the topic is not compacted any more, the new segments are no copy but its history.
		if handsOver {
			u.Segment.CompactedTo = plan.by[len(plan.by)-1].EndOffset
		} else if p.Config().RemoteCopy {
			u.Segment.Reason = metadata.CopyOfCompacted
		}

		// A segment with removed records stays with the removed ones before it, to be restored. A handover keeps
		// none, so that a restore can tell its segments from those of all earlier copies.
		mayStay := !last && !handsOver && s.BaseOffset >= p.Offsets().LogStart
		i := slices.IndexFunc(plan.old, func(row metadata.RemoteSegment) bool { return sameAs(u, row) })
		if i >= 0 && mayStay && !slices.Contains(damaged, plan.old[i].ID) && c.tellsTheSame(ctx, &plan.old[i], u) {
			u.Release()
			edit.Remove = slices.DeleteFunc(edit.Remove, func(id uuid.UUID) bool { return id == plan.old[i].ID })
			all = append(all, plan.old[i].ID)
			continue
		}

		all = append(all, u.Segment.ID)
		u.Copy = []uuid.UUID{}
		if last {
			u.Copy = all
		}

		c.Charge(u)
		err = c.Publisher.Stage(ctx, edit, u.Built)
		u.Release()
		if err != nil {
			return fmt.Errorf("uploading [%d, %d): %w", u.Segment.BaseOffset, u.Segment.EndOffset, err)
		}
		c.Metrics.Uploaded(u.Segment, time.Since(u.Started))
	}
	return nil
}

// handsOver reports whether a new copy of p's log consists of ordinary segments, which are compacted in the bucket from
// then on.
func (c *Copier) handsOver(p tier.Partition) bool {
	image := c.Config.Image
	return p.Config().RemoteStorage && image != nil && image().FeatureLevel() >= feature.BucketCompaction
}

// sameAs reports whether a live segment has the same bytes, and counts as the same.
func sameAs(u *upload.Upload, row metadata.RemoteSegment) bool {
	s := &u.Segment
	return row.BaseOffset == s.BaseOffset && row.EndOffset == s.EndOffset && row.LogBytes == s.LogBytes &&
		row.LogCRC32C == s.LogCRC32C && row.Reason == s.Reason
}
