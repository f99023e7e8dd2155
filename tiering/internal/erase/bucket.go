package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// firstOf returns the first of errs that is not nil.
func firstOf(errs []error) error {
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

// EraseRow rewrites or dooms a segment if its object has the keys.
func (j *erasureJob) EraseRow(ctx context.Context, p tier.Partition, epoch int32, row *metadata.RemoteSegment,
	erasure commitlog.Erasure) error {
	holds, err := j.inspect(ctx, row, erasure)
	if err == nil && holds {
		_, err = j.eraseHolder(ctx, p, epoch, row, erasure)
	}
	return err
}

// eraseHolder rewrites or dooms a segment that has the keys. by is its replacement, or uuid.Nil.
func (j *erasureJob) eraseHolder(ctx context.Context, p tier.Partition, epoch int32, row *metadata.RemoteSegment,
	erasure commitlog.Erasure) (by uuid.UUID, err error) {
	if j.DryRun {
		return by, nil
	}
	rewrite := func() error {
		id := j.newSegmentID()
		err := j.rewrite(ctx, p, epoch, row, id, erasure)
		if err == nil {
			by = id
		}
		return err
	}

	if row.State == metadata.SegmentLive {
		err = j.limits.rewrites.do(ctx, rewrite)
		if segment.Damaged(ctx, j.state.Config.Bucket, row, err) {
			err = j.awaitRepair(row, err)
		}
		return by, err
	}

	// The other records of what retention has removed can be restored as before. What a fork shares
	// stays as it is, and the receipt says so.
	if row.State == metadata.SegmentDoomed && slices.Contains(metadata.RetentionReasons(), row.Reason) {
		shared, err := j.store.IsShared(ctx, row.ID)
		if err != nil {
			return by, err
		}
		if shared {
			return by, j.markIfShared(ctx, row)
		}
		if err := j.limits.rewrites.do(ctx, rewrite); !segment.Damaged(ctx, j.state.Config.Bucket, row, err) {
			return by, err
		}
	}
	if err := j.store.DoomErased(ctx, row.ID, j.state.Config.Self); err != nil {
		return by, err
	}
	return by, j.markIfShared(ctx, row)
}

// inspect reads the object of a segment, unless it has done so before, and notes it in Postgres if
// it has the keys. A damaged object that is not live counts as one that has them.
func (j *erasureJob) inspect(ctx context.Context, row *metadata.RemoteSegment, erasure commitlog.Erasure) (holds bool,
	err error) {
	if found, known := j.part(row.TopicPartition.Partition).objects[row.ID]; known || row.BaseOffset >= erasure.End {
		return found.holds, nil
	}
	return j.noteResult(ctx, row, j.search(ctx, row, false, erasure))
}

// noteResult is inspect after the read.
func (j *erasureJob) noteResult(ctx context.Context, row *metadata.RemoteSegment, r searchResult) (holds bool,
	_ error) {
	switch err := r.err; {
	case err == nil:
	case row.State == metadata.SegmentLive && segment.SaysDamaged(err):
		return false, j.awaitRepair(row, err)
	case errors.Is(err, objstore.ErrNotFound): // it was deleted, or its upload has yet to bring it
		return false, j.checkLoneIndex(ctx, row, err)
	case !segment.SaysDamaged(err):
		return false, err
	}

	found := inspection{Hits: r.hits[0], holds: r.hits[0].Records > 0 || r.err != nil, skipped: r.skipped}
	if found.holds {
		if err := j.store.NoteFinding(ctx, j.ID, j.withMatches(findingOf(row, found.Hits))); err != nil {
			return false, err
		}
	}
	j.part(row.TopicPartition.Partition).objects[row.ID] = found
	return found.holds, nil
}

func findingOf(row *metadata.RemoteSegment, hits commitlog.Hits) metadata.Finding {
	return metadata.Finding{Partition: row.TopicPartition.Partition, Broker: metadata.NoBroker,
		Name:    segment.LogKey(row),
		Segment: row.Objects().ID, Records: hits.Records, FirstOffset: hits.FirstOffset, LastOffset: hits.LastOffset}
}

// awaitRepair reports a live segment as damaged, and returns what the erasure waits for.
func (j *erasureJob) awaitRepair(row *metadata.RemoteSegment, damage error) error {
	j.state.Catalog.Suspects.Add(row.ID, damage)
	return fmt.Errorf("offsets %d to %d are damaged in the bucket, and have to be healed or given up first "+
		"(varve tier verify): %w", row.BaseOffset, row.EndOffset-1, damage)
}

// checkUnknown returns an error if an object for which no row was found has the keys, or is
// damaged. Brokers delete only what Postgres names: the object may be the last copy of records that
// it has lost.
func (j *erasureJob) checkUnknown(ctx context.Context, seg *metadata.RemoteSegment,
	erasure commitlog.Erasure) error {
	holds, err := j.inspect(ctx, seg, erasure)
	if err != nil || !holds || j.DryRun {
		return err
	}

	named, err := j.store.NamedSegments(ctx, []uuid.UUID{seg.ID})
	if err != nil {
		return err
	}
	if named[seg.ID] {
		return errors.New("its segments in the bucket have changed while they were listed")
	}

	// The sweeper may have deleted it since the listing.
	if _, err := j.state.Config.Bucket.Stat(ctx, segment.LogKey(seg)); err != nil {
		if errors.Is(err, objstore.ErrNotFound) {
			return j.checkLoneIndex(ctx, seg, err)
		}
		return err
	}

	what := "have the keys"
	if j.part(seg.TopicPartition.Partition).objects[seg.ID].Records == 0 {
		what = "are damaged and may have the keys"
	}
	return fmt.Errorf("the unknown objects %s.{log,idx} %s: delete them if varve tier verify misses no offsets",
		strings.TrimSuffix(segment.LogKey(seg), ".log"), what)
}

// rewrite uploads a segment again without the records of the erasure, and has the new objects take
// the place of the old ones. A segment of a fork gets objects of its own.
func (j *erasureJob) rewrite(ctx context.Context, p tier.Partition, epoch int32, old *metadata.RemoteSegment,
	id uuid.UUID, erasure commitlog.Erasure) error {
	// The wait comes first, so that no upload times out because of it.
	if err := j.limits.throttle(ctx, old.LogBytes); err != nil {
		return err
	}
	m, objects := j.state, j.part(p.Key().Partition).objects
	ctx, cancel := m.UploadTime(ctx)
	defer cancel()

	bundle, err := segment.FetchBundle(ctx, m.Config.Bucket, old)
	if err != nil {
		m.NoteDamage(ctx, old, err)
		return err
	}
	if old.State == metadata.SegmentLive && differsFrom(p, old, bundle) {
		return fmt.Errorf("the bucket has other records below offset %d than the leader's log, which has to replace "+
			"them first", old.EndOffset)
	}

	file, err := m.ScratchFor("erasure", p, old.LogBytes)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it has no name any more

	// All batches stay, and with them the aborted transactions and the leader epochs.
	rewrite := m.Rewrite(p, nil)
	rewrite.LastBundle = bundle
	rewrite.Filter = func(_ int, b record.Batch) (record.Batch, error) { return erasure.Apply(b) }
	made, err := rewrite.Build(ctx, []metadata.RemoteSegment{*old}, file)
	if input, ok := errors.AsType[*segment.InputError](err); ok {
		return input.Err
	}
	if err != nil { // not wrapped: the errors of the new objects must not pass for damage of the old ones
		return fmt.Errorf("the rewritten segment [%d, %d): %v", old.BaseOffset, old.EndOffset, err)
	}

	row := &made.Segment
	row.ID = id
	edit := m.EditOf(p, epoch, metadata.CauseEraseRemoved, old.ID)
	if old.State == metadata.SegmentLive {
		row.Reason = old.Reason
		edit.Cause = metadata.CauseErase
	}
	if made.Copy, err = j.copyWith(ctx, p, old, row.ID); err != nil {
		return err
	}
	publisher := m.Publisher.ForErasure(m.Config.Manifest, j.store)
	if err := publisher.Stage(ctx, &edit, made); err != nil {
		return fmt.Errorf("uploading [%d, %d): %v", row.BaseOffset, row.EndOffset, err)
	}

	// The object may have been found in an earlier round. This one must not be the last either.
	if err := j.store.NoteFinding(ctx, j.ID, findingOf(old, objects[old.ID].Hits)); err != nil {
		return err
	}
	if err := j.markRewritten(ctx, old, bundle); err != nil {
		return err
	}
	if err := publisher.Commit(ctx, edit); err != nil {
		return err
	}
	objects[row.ID] = inspection{}
	m.Log.Info("rewrote a segment in the bucket without erased keys", "topic", p.Topic(), "partition",
		p.Key().Partition, "first_offset", row.BaseOffset, "end_offset", row.EndOffset)
	return nil
}

// copyWith returns the segments of the copy of a compacted log when segment by has replaced old. It
// returns nil if old belongs to no copy. A restore from an older backup takes a copy only as a
// whole, and finds in this list what that is.
func (j *erasureJob) copyWith(ctx context.Context, p tier.Partition, old *metadata.RemoteSegment,
	by uuid.UUID) ([]uuid.UUID, error) {
	// A removed segment is in no list. Without the section it would pass for one that was added.
	if old.State != metadata.SegmentLive && old.IsOfCopy() {
		return []uuid.UUID{}, nil
	}
	if old.State != metadata.SegmentLive || old.Reason != metadata.CopyOfCompacted && !p.Config().RemoteCopy {
		return nil, nil
	}
	rows, err := j.state.Catalog.Read(ctx, p.Key())
	ids := manifest.IDsOf(rows)
	if i := slices.Index(ids, old.ID); i >= 0 {
		ids[i] = by
	}
	return ids, err
}

// differsFrom reports whether a live segment has records of another history than p's log, as after
// an unclean election. A new upload in this leader's epoch would pass for the log's own.
func differsFrom(p tier.Partition, row *metadata.RemoteSegment, b *segment.Bundle) bool {
	shared := tier.Coverage{To: row.EndOffset, Epochs: b.LeaderEpochs}.SharedWith(p.Log().Epochs())
	return shared.Epochs != nil && shared.To < row.EndOffset
}
