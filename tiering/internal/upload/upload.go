package upload

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/base/wait"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// NextUpload picks the next segment to upload, and the offset in it from which on the bucket lacks
// it: another leader may have sealed its segments at other offsets, so that a part of this one is
// there. It is the first local segment that ends above tiered and above the log start. ok is false
// until that is sealed and lies wholly below the last stable offset. If the bucket lacks offsets of it
// below requested (Uploader.RequestedEnd), the high watermark takes the place of that offset.
func NextUpload(local []commitlog.SegmentInfo, tiered int64, o replica.Offsets,
	requested int64) (s commitlog.SegmentInfo, from int64, ok bool) {
	for _, s := range local {
		if s.EndOffset > max(tiered, o.LogStart) && s.EndOffset > s.BaseOffset {
			from = max(s.BaseOffset, tiered)
			limit := o.LastStable
			if from < requested {
				limit = o.HighWatermark
			}
			return s, from, s.Sealed && s.EndOffset <= limit
		}
	}
	return s, 0, false
}

// sealQuiet seals the active segment if its records have waited long enough for their upload.
// Followers do so, too: only sealed segments can leave their disks. A compacted log stays there.
func sealQuiet(p tier.Partition) error {
	cfg := p.Config()
	if !cfg.RemoteStorage && !(cfg.RemoteCopy && p.Leading()) || cfg.RemoteCopyDisabled {
		return nil
	}
	if err := p.RollIfDue(time.Now(), config.Milliseconds(cfg.UploadMaxAgeMs)); err != nil {
		return fmt.Errorf("sealing a quiet segment: %w", err)
	}
	return nil
}

// UploadSealed uploads all segments that can be uploaded, the oldest first, while this broker
// leads. It stops at the first error, and a later pass tries again under new keys. With
// remote.log.copy.disable it only finds out what the bucket has, which trimming has to know.
func (up *Uploader) UploadSealed(ctx context.Context, p tier.Partition) error {
	up.Deferral.BeginUploads()
	defer func() { up.Deferral.EndUploads(up.LeaderSlots.Saturated()) }()

	epoch := p.LeaderEpoch()
	for again := true; again && ctx.Err() == nil && p.Leading() && p.Log().Sealed() > 0; {
		// A backlog may take hours. Meanwhile settings change, or a restored cluster takes the
		// bucket.
		cfg := p.Config()
		if !cfg.InBucket() || up.Ownership.Evicted() {
			break
		}

		live, err := up.PackedRows(ctx, p)
		if err != nil {
			return err
		}
		rows, err := up.RecentRows(ctx, p, live)
		if err != nil {
			return err
		}
		has, err := up.UpdateCoverage(ctx, p, epoch, rows)
		if err != nil {
			return err
		}

		// From shared.to on, the bucket has other records than the leader. Without epochs there
		// is nothing to compare.
		shared := has.SharedWith(p.Log().Epochs())
		differs := shared.To < has.To && shared.Epochs != nil
		updateCopy := func(differs bool) (bool, error) {
			all, err := live.Rows(up.Catalog.Loader(ctx, p.Key()), 0)
			if err != nil {
				return false, err
			}
			return up.UpdateCopy(ctx, p, epoch, all, differs)
		}

		switch {
		case !differs && up.isThrottled(p, rows):
			wait.Sleep(ctx, throttlePause)
		case cfg.RemoteCopy || has.Copied:
			again, err = updateCopy(differs)
		case differs: // they make room for those of the leader
			err = up.Disown(ctx, p, epoch, rows, shared.To)
		default:
			again, err = up.UploadNext(ctx, p, epoch, rows, false)
			if errors.Is(err, ErrCompacted) { // the topic was compacted before
				again, err = updateCopy(false)
			}
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// UploadNext uploads the next segment that rows, the live ones, lack. It may pass damaged ones
// (passed.go). again is false if there is none yet. With copied it belongs to the copy of a
// compacted log. The error is ErrCompacted if it cannot be added because the log was compacted.
func (up *Uploader) UploadNext(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	copied bool) (again bool, err error) {
	o := p.Offsets()
	tiered := manifest.TieredEnd(rows)

	// Removed records come first: no upload goes back for them.
	if !copied && up.UploadsRemoved(p.Config()) {
		if found, err := up.uploadRemoved(ctx, p, epoch, rows, o.LogStart); found || err != nil {
			return found, err
		}
	}
	if copied {
		if found, err := up.AddRemoved(ctx, p, epoch, rows, o.LogStart); found || err != nil {
			return found, err
		}
	}

	// Gaps come next. Damage in one of them must not hold up the segments at the end.
	if !copied {
		found, err := up.uploadPassed(ctx, p, epoch, rows, o.LastStable)
		if found || err != nil && !IsLocalDamage(err) {
			return found, err
		}
	}

	local := p.Log().Segments()
	requested := int64(0)
	if !copied {
		requested = up.RequestedEnd(p)
	}
	s, from, ok := NextUpload(local, tiered, o, requested)
	passed := from
	for ok && !copied && up.mayPass(p, s) {
		s, from, ok = NextUpload(local, s.EndOffset, o, 0) // the upload behind a gap has to list its aborts
	}
	if !ok || p.Config().RemoteCopyDisabled {
		return false, nil
	}
	if !jobs.IsManual(ctx) && !up.LowOnSpace.Load() && up.awaitsCommitRecords(p, s.EndOffset, o, copied) {
		return false, nil
	}

	if err := up.CheckAddable(ctx, p, rows); err != nil {
		return false, err
	}

	// The local log may begin behind the end of the bucket. Another replica may
	// still have the records between the two.
	if lacks := (manifest.Gap{From: max(tiered, o.LogStart), To: o.LocalStart}); lacks.From < lacks.To {
		left, err := up.LeaveToOthers(ctx, p, lacks)
		if left || err != nil {
			return false, err
		}
		up.Log.Error("records are neither in the bucket nor in the leader's log", "topic", p.Topic(),
			"partition", p.Key().Partition, "first_offset", lacks.From, "end_offset", lacks.To,
			"hint", "uploads go on after them")
	}

	up.sampleBacklog()
	err = up.UploadSegment(ctx, p, epoch, RestOf(s, from), rows, copied)
	if err == nil && passed < from {
		up.Log.Warn("uploads have skipped a damaged segment", "topic", p.Topic(), "partition", p.Key().Partition,
			"first_offset", passed, "end_offset", from, "hint", "the bucket lacks these records until it is repaired")
	}
	if err != nil && !errors.Is(err, ErrCompacted) {
		err = fmt.Errorf("uploading [%d, %d): %w", from, s.EndOffset, err)
	}
	return err == nil, err
}

// awaitsCommitRecords reports whether the upload of the offsets below end has to wait for commit records.
func (up *Uploader) awaitsCommitRecords(p tier.Partition, end int64, o replica.Offsets, copied bool) bool {
	// Behind an open transaction, every new commit may have records in the segment, so that wait might never end.
	// The bundle leaves out their outcomes instead (stateOutcomes).
	if end > o.LastStable {
		return up.Commits.DelaysMarkers(p.Key(), end, time.Now())
	}
	return up.Commits.Delays(p.Key(), end, !copied, time.Now())
}

// stateOutcomes has the bundle of b say how the transactions have ended that are open at its end.
func (up *Uploader) stateOutcomes(p tier.Partition, b *segment.Built) {
	end := b.Segment.EndOffset
	b.TxnEnds = p.Log().TxnEnds(b.Producers, end)
	if b.Segment.BaseOffset >= up.RequestedEnd(p) {
		return
	}

	// A restore must not find a commit without its record.
	if up.Commits.Delays(p.Key(), end, true, time.Now()) {
		b.TxnEnds = slices.DeleteFunc(b.TxnEnds, func(e commitlog.TxnEnd) bool { return e.Commit })
	}
	undecided, _ := segment.WithoutOutcome(&b.Segment, &b.Bundle) // a broken snapshot names none
	b.Undecided = len(undecided) > 0
}

// Disown gives up the live segments from offset on, because they hold other records than the
// leader's log, or because their history is lost. The log may have lost its end, and given these
// offsets out again. It is the log that counts, and it is uploaded in their place. Segments that it
// can no longer replace are kept, which is an error.
func (up *Uploader) Disown(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	offset int64) error {
	others := rows[manifest.SegmentOf(rows, offset):]

	// These segments are about to leave the bucket, and must no longer be a reason to trim the log.
	up.Trimming.Lock()
	has := up.Coverages.Get(p.Key())
	up.Coverages.Set(p.Key(), tier.Coverage{})
	up.Trimming.Unlock()

	// The leader must have all that the bucket gives up, or records would be lost.
	if o := p.Offsets(); max(others[0].BaseOffset, o.LogStart) < o.LocalStart {
		up.Coverages.Set(p.Key(), has)
		return kafkaerr.New(kerr.KafkaStorageError,
			"from offset %d on the bucket has other records than the leader's log, which begins at %d and cannot "+
				"replace them: uploads go on when retention has passed them", offset, o.LocalStart)
	}

	up.Log.Warn("segments in the bucket are not the leader's: replacing them", "topic", p.Topic(),
		"partition", p.Key().Partition, "offset", offset, "end_offset", manifest.TieredEnd(rows), "segments",
		len(others))
	defer up.Removed.Forget(p.Key())
	return up.Publisher.Commit(ctx, up.EditOf(p, epoch, metadata.CauseDisown, manifest.IDsOf(others)...))
}

// A SegmentPart is what the sealed segment at base has of the offsets [from, to).
type SegmentPart struct{ base, from, to int64 }

// RestOf returns the part of s from offset from on.
func RestOf(s commitlog.SegmentInfo, from int64) SegmentPart {
	return SegmentPart{s.BaseOffset, from, math.MaxInt64}
}

// UploadSegment takes a part of a segment from intent to live. rows are the live segments.
// copied is that of UploadNext.
func (up *Uploader) UploadSegment(ctx context.Context, p tier.Partition, epoch int32, part SegmentPart,
	rows []metadata.RemoteSegment, copied bool) error {
	ctx, cancel := up.UploadTime(ctx)
	defer cancel()

	at := bordersOf(p.Log(), rows, part)
	holed, err := checkDoubts(ctx, p, at)
	if err != nil {
		return err
	}
	withSkipIndex := !up.BuildsKeyFilters(p.Config())
	u, err := up.openUpload(ctx, p, part, withSkipIndex)
	if err != nil {
		return err
	}
	defer u.Release()

	if copied && !u.Sum.Whole {
		return ErrCompacted
	}
	if copied {
		u.Segment.Reason = metadata.CopyOfCompacted
	} else if err := up.CarryOpen(ctx, p.Log(), rows, u); err != nil {
		return err
	}
	if tier.MayHaveGaps(p) {
		if err := u.listAcross(p.Log(), at); err != nil {
			return err
		}
		u.MayLackOpen = u.MayLackOpen || holed
	}
	return up.AddUpload(ctx, p, epoch, u, rows)
}

// An Upload is a sealed segment, or a part of one, on its way into the bucket. Its batches are sent
// from the segment's own file.
type Upload struct {
	*segment.Built
	Release func() // lets go of the file and the memory
	Started time.Time
}

// bufferBytes is what an upload takes at most to read, compress and send its batches.
const bufferBytes = 4 << 20

// OpenUpload waits for memory, opens a part of a segment, and reads it once. The caller must hold no other upload.
func (up *Uploader) OpenUpload(ctx context.Context, p tier.Partition, part SegmentPart) (*Upload, error) {
	return up.openUpload(ctx, p, part, false)
}

// openUpload is OpenUpload. withSkipIndex makes that in the same pass, which is wasted unless the upload is staged
// without a key filter.
func (up *Uploader) openUpload(ctx context.Context, p tier.Partition, part SegmentPart,
	withSkipIndex bool) (*Upload, error) {
	started := time.Now()
	pool := up.Config.Memory.Uploads
	if err := pool.Acquire(ctx, bufferBytes); err != nil {
		return nil, err
	}
	sealed, err := p.Log().OpenSealedPart(part.base, part.from, part.to)
	if err != nil {
		pool.Release(bufferBytes)
		return nil, err
	}

	// Now the sizes are known. The bundle is a second copy of the indexes.
	held := min(bufferBytes, bufferBytes/8+4*sealed.Bytes) +
		2*int64(len(sealed.Index)+len(sealed.TimeIndex)+len(sealed.TxnIndex)+len(sealed.ProducerSnapshot))
	pool.Charge(held)
	pool.Release(bufferBytes)
	release := func() {
		sealed.Release()
		pool.Release(held)
	}

	var b *segment.Built
	source := segment.SealedSource(p.Topic(), p.Key(), sealed)
	if withSkipIndex {
		b, err = segment.BuildIndexed(ctx, source)
	} else {
		b, err = segment.Build(source)
	}

	// When the bytes are damaged, Verify notes that of the segment, and it is repaired.
	if err != nil {
		release()
		return nil, errors.Join(p.Log().Verify(part.base), err)
	}

	up.stateOutcomes(p, b)

	// A log forgets the leader epochs below its start. The batches still have them.
	if len(b.LeaderEpochs) == 0 {
		b.LeaderEpochs = b.Sum.Epochs
	}
	return &Upload{Built: b, Release: release, Started: started}, nil
}

// AddUpload makes u live beside rows, the live segments.
func (up *Uploader) AddUpload(ctx context.Context, p tier.Partition, epoch int32, u *Upload,
	rows []metadata.RemoteSegment) error {
	edit := up.EditOf(p, epoch, metadata.CauseUpload)
	edit.Tiered = manifest.TieredEnd(rows)
	up.Charge(u)
	if err := up.Publisher.Publish(ctx, edit, u.Built); err != nil {
		return err
	}
	up.Removed.Finish(p.Key(), epoch, u.Segment.EndOffset)

	// UpdateCoverage fills in the range.
	up.Coverages.Set(p.Key(), tier.Coverage{Newest: u.Segment.ID, Epochs: u.LeaderEpochs})
	up.Metrics.Uploaded(u.Segment, time.Since(u.Started))
	return nil
}
