package upload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// Uploads pass a damaged segment that no other replica could repair. Postgres keeps no note of
// that: a passed gap is any range of offsets before a live segment that the local log has and the
// bucket lacks. So every replica sees it, also after a restart. None trims its log beyond such a
// gap, no read of the bucket crosses it, and the first leader with sound bytes uploads it. See
// docs/internals/design/0002-damage.md.

func isDamaged(l *commitlog.Log, base int64) bool {
	return slices.ContainsFunc(l.Damaged(), func(d commitlog.Damage) bool { return d.BaseOffset == base })
}

// mayPass reports whether uploads may go on behind the sealed segment s. The upload behind it may
// still have to wait (checkDoubts).
func (up *Uploader) mayPass(p tier.Partition, s commitlog.SegmentInfo) bool {
	l := p.Log()
	if !up.Unrepaired.Has(p.Key(), s.BaseOffset) || !isDamaged(l, s.BaseOffset) || !tier.MayHaveGaps(p) {
		return false
	}

	// An old broker would lead consumers past the gap, and would never fill it.
	return up.CheckLevel() == nil
}

// uploadPassed uploads the oldest sound part of the passed gaps that end at or below offset upTo.
// found is false if there is none. rows are the live segments, and p's log must have their history
// up to upTo.
func (up *Uploader) uploadPassed(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	upTo int64) (found bool, err error) {
	l := p.Log()
	gaps := slices.DeleteFunc(manifest.PassedGapsOf(l, rows), func(g manifest.Gap) bool {
		return g.To > upTo || manifest.FollowsOtherRecords(l, rows, g)
	})
	if len(gaps) == 0 || !tier.MayHaveGaps(p) || p.Config().RemoteCopyDisabled {
		return false, nil
	}

	for _, part := range manifest.PassedParts(l.Segments(), gaps, l.LogStart()) {
		base := part.Segment.BaseOffset
		if !part.Segment.Sealed || isDamaged(l, base) {
			continue
		}

		// Retention removes live segments a moment before it raises the log start here, which looks
		// like a gap. This call raises nothing, and returns the log start that Postgres has.
		logStart, err := up.Store.RaiseLogStart(ctx, p.Key(), up.Config.Self, epoch, 0)
		if err != nil {
			return false, err
		}
		if part.To <= logStart {
			continue
		}

		err = up.UploadSegment(ctx, p, epoch, SegmentPart{base, part.From, part.To}, rows, false)
		if errors.Is(err, ErrDoubtful) {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("uploading [%d, %d), which uploads had passed: %w", part.From, part.To, err)
		}
		up.Log.Info("records that uploads had skipped are in the bucket", "topic", p.Topic(), "partition",
			p.Key().Partition, "first_offset", part.From, "end_offset", part.To)
		return true, nil
	}
	return false, nil
}

// SavePassed uploads the passed gaps of which the log of tp has a sound copy. An unclean election
// has made this broker the leader, which may be about to give up its log and go on where rows end.
// epochs are the leader epochs of rows.
func (up *Uploader) SavePassed(ctx context.Context, tp metadata.TopicPartition, rows []metadata.RemoteSegment,
	epochs []commitlog.EpochEntry) error {
	if up.Config.Partitions == nil || up.Ownership.Evicted() {
		return nil
	}
	p, err := up.Config.Partitions.Partition(tp)
	if err != nil {
		return nil // there is no log to save anything from
	}

	// What the log shares with the bucket's history is committed, whatever its high watermark says.
	// A log that shares all of it stays, and its gaps are uploaded as usual.
	l := p.Log()
	shared := tier.Coverage{To: min(l.End(), manifest.TieredEnd(rows)), Epochs: epochs}.SharedWith(l.Epochs()).To
	live, err := up.Catalog.EnsurePacked(ctx, tp)
	if err != nil {
		return err
	}
	gaps := live.PassedGaps(l.FirstValid(), l.LogStart())
	if shared == manifest.TieredEnd(rows) || len(gaps) == 0 || gaps[0].To > shared {
		return nil
	}
	if err := p.RollIfDue(time.Now(), -1); err != nil {
		return err
	}

	for {
		if rows, err = up.Catalog.LoadFrom(ctx, tp, l.FirstSegment()); err != nil {
			return err
		}

		// After an error the caller tries again, and leaves out what was found damaged. Damage
		// that the log does not note would keep the partition offline for ever.
		damaged := len(l.Damaged())
		found, err := up.uploadPassed(ctx, p, p.LeaderEpoch(), rows, shared)
		if IsLocalDamage(err) && len(l.Damaged()) == damaged {
			return nil
		}
		if !found {
			return err
		}
	}
}
