package upload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// Retention and DeleteRecords may remove records that the bucket does not have yet. Clients see the
// new log start at once. But the segments stay on the disks of all replicas, and the leader uploads
// them as it does any other. The next check of retention dooms them in the bucket, where they can
// be restored for the time of Config.Undelete.
//
// A broker gives such segments up if its disk is nearly full, if they are damaged, if they have
// waited for the time of Config.Undelete, or if they have held up other uploads for that of
// Config.RescueTime.

// backlog returns the local segments that lie below logStart, and that the bucket lacks. The bucket
// lacks the first one from the offset from on. Live segments end at tiered.
func (up *Uploader) backlog(ctx context.Context, p tier.Partition, epoch int32, tiered,
	logStart int64) (removed []commitlog.SegmentInfo, from int64, err error) {
	local := p.Log().Segments()
	if len(tier.RemovedSegments(local, max(tiered, up.Removed.Get(p.Key(), epoch).Done), logStart)) == 0 {
		return nil, 0, nil
	}

	// An earlier leader may have uploaded them. Live segments do not tell once these are doomed.
	if err := up.LearnUploadsOf(ctx, p.Key(), epoch, logStart); err != nil {
		return nil, 0, err
	}
	done := max(tiered, up.Removed.Get(p.Key(), epoch).Done)
	removed = tier.RemovedSegments(local, done, logStart)
	if len(removed) == 0 {
		return nil, 0, nil
	}
	return removed, max(removed[0].BaseOffset, done), nil
}

// uploadRemoved uploads the oldest one of the local segments that lie below logStart, and that the
// bucket lacks, or gives some of them up. found is false if there is none. rows are the live
// segments.
func (up *Uploader) uploadRemoved(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	logStart int64) (found bool, err error) {
	return up.UploadRemovedWith(ctx, p, epoch, rows, logStart, func(part SegmentPart) error {
		return up.UploadSegment(ctx, p, epoch, part, rows, false)
	})
}

// UploadRemovedWith is uploadRemoved with the function that uploads a part of a segment.
func (up *Uploader) UploadRemovedWith(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	logStart int64, upload func(SegmentPart) error) (found bool, err error) {
	tiered := manifest.TieredEnd(rows)
	removed, from, err := up.backlog(ctx, p, epoch, tiered, logStart)
	if err != nil {
		return false, err
	}
	if len(removed) == 0 {
		up.Removed.NoteAhead(p.Key(), epoch, false)
		return false, nil
	}

	// Records that clients can read have no other copy than those on the disks while they wait.
	_, _, readableWaits := NextUpload(p.Log().Segments(), tiered, p.Offsets(), up.RequestedEnd(p))
	r := up.Removed.Get(p.Key(), epoch)

	// Those of a withheld topic have never had one. Its uploads were switched on for the removed
	// records, which may be those of a whole day.
	readableWaits = readableWaits && removed[0].EndOffset > r.Withheld
	if readableWaits && !r.Ahead.IsZero() && time.Since(r.Ahead) > up.Config.RescueTime {
		up.GiveUpRemoved(p.Key(), epoch, removed[len(removed)-1].EndOffset,
			"they hold up the upload of records that clients can read")
		return true, nil
	}

	s := removed[0]
	err = upload(RestOf(s, from))
	if errors.Is(err, ErrNotAddable) {
		up.GiveUpRemoved(p.Key(), epoch, s.EndOffset, err.Error())
		return true, nil
	}

	// Records that clients can read must not wait behind a segment that cannot be uploaded.
	if IsLocalDamage(err) {
		up.GiveUpRemoved(p.Key(), epoch, s.EndOffset, "their segment is damaged")
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("uploading the removed records [%d, %d): %w", from, s.EndOffset, err)
	}

	// The wait counts from an upload that has succeeded. While the bucket is away, nobody gains if
	// removed records are given up.
	up.Removed.NoteAhead(p.Key(), epoch, readableWaits)
	return true, nil
}

// IsLocalDamage returns true if an upload has failed for the bytes of its segment. Summarize checks
// more than the log does.
func IsLocalDamage(err error) bool {
	_, corrupt := errors.AsType[*commitlog.CorruptionError](err)
	return corrupt || errors.Is(err, segment.ErrDamaged) || errors.Is(err, segment.ErrDisplaced)
}
