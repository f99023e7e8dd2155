package repair

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/jobs"
	"varve/internal/base/vfs"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// A live segment whose objects are damaged or missing is uploaded again. Its bytes are whatever has
// the checksum that Postgres knows of them, or the digest of their records: in the leader's log, in
// the bucket if only the index is lost, or in the log of another replica. So it does not matter who
// led when, nor where each log has cut its segments. The index is taken over if it is sound, and else
// made anew from the bytes and from the index of the segment before.

// A Repairer replaces damaged segments, in the bucket and on the local disks.
type Repairer struct {
	*tier.State
	// KeepLastCopies keeps the local copies of damaged segments from being dropped.
	KeepLastCopies func(context.Context) error

	awaited manifest.MissingObjects // segments with withdrawn bundles, which each pass looks for

	patchFailures sync.Map                                // from patchKey to time.Time
	sourceChecks  map[metadata.TopicPartition]sourceCheck // of a clone; RemotePass's own
}

// RemotePass uploads those segments again that are damaged and whose partitions are led here, one
// after another.
func (r *Repairer) RemotePass(ctx context.Context) error {
	if r.Config.Refused() {
		return jobs.ErrSkipped
	}
	if err := r.ReportSuspects(ctx); err != nil {
		return err
	}

	round := r.RemoteRepairs.Round()
	unfollowed := r.followSource(ctx, round)

	// The reservation of a repair must not drop the copy that it repairs from.
	keepCopies := sync.OnceValue(func() error { return r.KeepLastCopies(ctx) })
	err := manifest.EachDamaged(ctx, r.Config.Ledger, func(row *metadata.RemoteSegment) {
		p, err := r.Config.Partitions.Partition(row.TopicPartition)
		if err == nil && p.Leading() && p.Config().InBucket() && !p.Config().RemoteCopyDisabled &&
			r.Ownership.Confirm(ctx) {
			epoch := p.LeaderEpoch()
			round.Do(ctx, p.Key(), epoch, func() error {
				if err := keepCopies(); err != nil {
					return err
				}
				return r.repairLed(ctx, p, epoch, row)
			})
		}
	})
	r.RemoteRepairs.RetainOnly(r.Leads)
	return errors.Join(err, unfollowed, round.Wait(ctx))
}

// repairLed is heal for a partition that is led here. It logs and counts a failure.
func (r *Repairer) repairLed(ctx context.Context, p *replica.Partition, epoch int32,
	row *metadata.RemoteSegment) error {
	err := r.RepairRemote(ctx, p, epoch, row)
	if err == nil || ctx.Err() != nil || tier.Overtaken(p, epoch, err) {
		return nil // if anything is left, the next leader does it
	}
	r.Metrics.Errors.WithLabelValues("heal").Inc()
	r.Log.Warn("a damaged segment in the bucket is not replaced yet, will be tried again", "topic", p.Topic(),
		"partition", p.Key().Partition, "first_offset", row.BaseOffset, "end_offset", row.EndOffset, "error", err)
	return err
}

// errNowhere says that no replica has a segment's records any more.
var errNowhere = errors.New("no replica has these records on its disk")

var errCompactedSince = fmt.Errorf("%w, as compaction has left them", errNowhere)

// RepairRemote uploads a live segment of p again if it is damaged, as the leader in epoch epoch. If that is
// not possible, Postgres is told why.
func (r *Repairer) RepairRemote(ctx context.Context, p tier.Repairable, epoch int32,
	row *metadata.RemoteSegment) error {
	return r.reupload(ctx, p, epoch, row, false)
}

// reupload is RepairRemote. With always, it replaces a sound segment too.
func (r *Repairer) reupload(ctx context.Context, p tier.Repairable, epoch int32, listed *metadata.RemoteSegment,
	always bool) error {
	ctx, cancel := r.UploadTime(ctx)
	defer cancel()

	// Only its neighbours are read: every segment of a long history may be damaged.
	id := listed.ID
	rows, err := r.Config.Manifest.LiveSegments(ctx, p.Key(), listed.BaseOffset-1, 3)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(rows, func(live metadata.RemoteSegment) bool { return live.ID == id })
	if i < 0 {
		return nil // it was replaced or removed meanwhile
	}
	row := &rows[i]

	// A bit may have flipped on the way to the reader that reported the segment.
	left, err := segment.Examine(ctx, r.Config.Bucket, row)
	if err != nil {
		return err
	}
	if left.Problem == nil && !always {
		return r.Store.SettleDamage(ctx, id, "")
	}

	log := r.Log.With("topic", p.Topic(), "partition", p.Key().Partition, "first_offset", row.BaseOffset, "end_offset",
		row.EndOffset, "error", left.Problem)

	// Compaction may have changed these bytes on every disk. The next upload makes a new copy.
	if p.Config().RemoteCopy && tier.IsReplaceable(row, p.Offsets()) {
		if r.Copies.NoteDamage(p.Key(), id) {
			log.Warn("the copy of a compacted log is damaged", "hint", "nothing needs doing: a new one is uploaded")
		}
		return nil
	}

	// A clone has given up all inputs, of which it cannot tell when they are deleted.
	if row.CompactedTo > 0 && !left.Bytes && r.Bucket.Source() == nil {
		revived, err := r.reviveInputs(ctx, p, epoch, row)
		if revived {
			r.Metrics.Repaired.Inc()
			log.Warn("a damaged segment in the bucket was replaced", "hint",
				"nothing needs doing: the segments are back that compaction had made it of")
		}
		if revived || err != nil {
			return err
		}
	}

	// The new segment would get this leader's epoch, which would hide that its records are others.
	if manifest.AnyFollowsOtherRecords(p.Log(), rows[i:min(i+2, len(rows))]) {
		return errors.New("it lies before a gap, and the leader's log has other records at its offsets")
	}

	copied, err := r.copySegment(ctx, p, row, left)
	if errors.Is(err, errNowhere) {
		if !segment.IsWithdrawn(row) || r.awaited.ShouldLog(id, time.Now()) {
			log.Error("a damaged segment in the bucket cannot be replaced", "reason", err,
				"hint", "bring its object back, or give its records up with `varve tier accept-loss "+p.Topic()+"`")
		}
		return r.Store.SettleDamage(ctx, id, err.Error())
	}
	if err != nil {
		return err
	}
	defer func() { _ = copied.Close() }() // it has no name any more

	if segment.IsWithdrawn(row) {
		left.Bundle, err = segment.WithdrawnBundle(ctx, r.Config.Bucket, row)
	}
	if err == nil && (left.Bundle == nil || segment.IsPart(row)) {
		left.Bundle, err = r.remakeBundle(ctx, p, rows, i, copied)
	}
	if err == nil && segment.IsWithdrawn(row) {
		err = segment.AbortUncommitted(left.Bundle, row)
	}
	if err != nil {
		return err
	}
	if err := r.replaceSegment(ctx, p, epoch, row, left.Bundle, copied); err != nil || left.Problem == nil {
		return err
	}
	r.Metrics.Repaired.Inc()
	log.Warn("a damaged segment in the bucket was replaced", "hint",
		"nothing needs doing: its records were found "+copied.source)
	return nil
}

// A segmentCopy is a file with the batches of a live segment, which have its checksum or its digest.
type segmentCopy struct {
	*vfs.File
	segment.Summary
	size   int64
	source string // where they were found, for people
}

// copySegment finds the bytes of a live segment. errNowhere: nobody has them. Any other error says
// that somebody may have them. left is what the bucket has.
func (r *Repairer) copySegment(ctx context.Context, p tier.Repairable, row *metadata.RemoteSegment,
	left segment.Condition) (c *segmentCopy, err error) {
	scratch, err := r.ScratchFor("repair", p, row.Objects().LogBytes)
	if err != nil {
		return nil, err
	}
	c = &segmentCopy{File: scratch}
	defer func() {
		if err != nil {
			_ = scratch.Close() // it has no name any more
		}
	}()

	if left.Bytes {
		c.source = "in the bucket"
		return c, c.fill(row, nil, func(w io.Writer) error { return copyObject(ctx, r.Config.Bucket, row, w) })
	}

	digest, err := r.Store.DigestOf(ctx, row.Objects().ID)
	if err != nil {
		return nil, err
	}
	if row.Shares != nil && digest != nil {
		c.source = "in the topic that it was forked from"
		if err := r.copyRepaired(ctx, c, row, digest); !segment.SaysDamaged(err) {
			return c, err
		}
	}

	// Compaction may have replaced a segment that a restore has not found, and then have removed its tombstones.
	if row.BaseOffset < p.Log().RemoteCompacted() && r.Bucket.Source() == nil {
		if missing, err := r.Store.IsMissingSinceRestore(ctx, row.ID); err != nil || missing {
			return nil, cmp.Or(err, errCompactedSince)
		}
	}

	holders, unsure := p.Holders(ctx, row.BaseOffset)
	for _, id := range holders {
		c.source = fmt.Sprintf("on the disk of broker %d", id)
		err := c.fill(row, digest, func(w io.Writer) error {
			return p.CopyRecords(ctx, id, row.BaseOffset, row.EndOffset, w)
		})
		if err == nil {
			return c, nil
		}

		// A log may be damaged there, or have other records after an unclean election. That does
		// not change. But a broker that could not be read may have the right ones.
		var damage *commitlog.CorruptionError
		if !segment.SaysDamaged(err) && !errors.As(err, &damage) {
			unsure = errors.Join(unsure, fmt.Errorf("reading what is %s: %w", c.source, err))
		}
	}
	if r.Bucket.Source() != nil {
		if err := r.copyMerged(ctx, c, row); !segment.SaysDamaged(err) {
			return c, err
		}
	}
	if unsure != nil {
		return nil, unsure
	}
	return nil, errNowhere
}

// fill takes in what from writes, and checks that it has the bytes of row, or else this digest of
// its records. digest may be nil.
func (c *segmentCopy) fill(row *metadata.RemoteSegment, digest []byte, from func(w io.Writer) error) (err error) {
	counted := &counter{w: io.NewOffsetWriter(c, 0)}
	if err := from(counted); err != nil {
		return err
	}
	if err := c.summarize(row, counted.n); err != nil || c.hasBytesOf(row) {
		return err
	}
	if digest != nil {
		if got, err := segment.Digest(c, c.size); err != nil || bytes.Equal(got, digest) {
			return err
		}
	}
	return fmt.Errorf("%w: the copy has other records", segment.ErrDisagree)
}

// summarize has the copy end after size bytes, and checks that they are sound batches within row.
func (c *segmentCopy) summarize(row *metadata.RemoteSegment, size int64) (err error) {
	c.size = size
	c.Summary, err = segment.Summarize(c,
		commitlog.SegmentInfo{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: size}, nil)
	return err
}

func (c *segmentCopy) hasBytesOf(row *metadata.RemoteSegment) bool {
	return c.size == row.LogBytes && c.CRC32C == row.LogCRC32C
}

// copyRepaired fills c for a segment of a fork from the live one that has replaced what it shares.
// The fork cannot share that one if it has other bytes. digest is that of the shared segment.
func (r *Repairer) copyRepaired(ctx context.Context, c *segmentCopy, row *metadata.RemoteSegment,
	digest []byte) error {
	shared := row.Shares
	live, err := r.Config.Manifest.LiveSegments(ctx, shared.TopicPartition, shared.BaseOffset, 1)
	if err != nil {
		return err
	}
	if len(live) == 0 || live[0].ID == shared.ID {
		return objstore.ErrNotFound
	}

	// The digest covers all of the shared segment, of which the fork may have only the beginning.
	var size int64
	err = c.fill(shared, digest, func(w io.Writer) error {
		return segment.EachBatch(ctx, r.Config.Bucket, &live[0], func(b record.Batch) error {
			if b.BaseOffset() < shared.BaseOffset || b.BaseOffset() >= shared.EndOffset {
				return nil // it was merged since
			}
			if b.LastOffset() < row.EndOffset {
				size += b.Size()
			}
			_, err := w.Write(b)
			return err
		})
	})
	if err != nil {
		return err
	}
	return c.summarize(row, size)
}

// counter counts what is written.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

func copyObject(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, w io.Writer) error {
	body, err := segment.GetLog(ctx, b, row)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	_, err = io.Copy(w, body)
	return err
}

// rowsBefore returns all live segments before row.
func (r *Repairer) rowsBefore(ctx context.Context, row *metadata.RemoteSegment) ([]metadata.RemoteSegment, error) {
	rows, err := r.Catalog.Load(ctx, row.TopicPartition)
	return rows[:manifest.SegmentOf(rows, row.BaseOffset)], err
}

// remakeBundle makes the bundle of the live segment rows[i] from its bytes and from the bundle of
// the segment before. That one has the transactions that were open, the producers, and the leader
// epochs so far. rows are the segment and its neighbours.
func (r *Repairer) remakeBundle(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment, i int,
	c *segmentCopy) (*segment.Bundle, error) {
	row, isLast := &rows[i], i == len(rows)-1
	earlier := rows[:i]
	if i == 0 { // one may lie before a gap
		var err error
		if earlier, err = r.rowsBefore(ctx, row); err != nil {
			return nil, err
		}
	}
	rows = slices.Concat(earlier, rows[i:])
	i = len(earlier)

	endsHere := func(g manifest.Gap) bool { return g.To == row.BaseOffset }
	if tier.MayHaveGaps(p) && slices.ContainsFunc(manifest.PassedGapsOf(p.Log(), rows), endsHere) {
		return nil, errors.New("the index of the segment before is needed, and uploads have passed that one")
	}

	before := &segment.Bundle{}
	if i > 0 {
		previous := &rows[i-1]
		var err error
		if before, err = segment.FetchBundle(ctx, r.Config.Bucket, previous); err != nil {
			// Segments are dealt with by offset, so the next pass begins with that one.
			r.NoteDamage(ctx, previous, err)
			return nil, fmt.Errorf("the index of the segment before is needed: %w", err)
		}
	}

	if before.MayLackOpen {
		all, err := r.rowsBefore(ctx, row)
		if err != nil {
			return nil, err
		}
		if before.Producers, err = r.Ends().ProducersBehind(ctx, all); err != nil {
			return nil, err
		}
	}

	x, err := commitlog.MakeIndexes(c, c.size, row.BaseOffset, before.Producers, p.Config().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}

	// The aborts have to begin where they did, because the inputs of earlier segments may come back.
	producers, err := r.Ends().WithoutRemoved(ctx, before.Producers, rows[:i], row)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(producers, before.Producers) {
		after, err := commitlog.MakeIndexes(c, c.size, row.BaseOffset, producers, c.size)
		if err != nil {
			return nil, err
		}
		x.ProducerSnapshot = after.ProducerSnapshot
	}

	// The bytes tell nothing of a transaction whose records compaction has removed, here or before.
	// All such transactions have ended where the last live segment does (see planOf).
	thinned := !c.Whole || !bytes.Equal(producers, before.Producers) ||
		before.MayLackOpen && !segment.IsPart(&rows[i-1])
	return &segment.Bundle{Index: x.Index, TimeIndex: x.TimeIndex, TxnIndex: x.TxnIndex, Producers: x.ProducerSnapshot,
		LeaderEpochs: segment.JoinEpochs(before.LeaderEpochs, c.Epochs), MayLackOpen: thinned && !isLast}, nil
}

// replaceSegment uploads the segment of old again, with the batches of c, and has the new objects
// take the place of the old ones.
func (r *Repairer) replaceSegment(ctx context.Context, p tier.Partition, epoch int32, old *metadata.RemoteSegment,
	bundle *segment.Bundle, c *segmentCopy) error {
	src := segment.Source{Bundle: *bundle, Log: c, Reindex: !c.hasBytesOf(old),
		IndexInterval: p.Config().IndexIntervalBytes}
	src.Topic = p.Topic()
	src.Segment = *old
	src.Segment.ID, src.Segment.LogBytes = uuid.Nil, c.size
	segment.TakeProducers(&src.Bundle, old, bundle)
	if old.Reason == metadata.CopyOfCompacted { // a restore must not add it to another copy
		src.Copy = []uuid.UUID{}
	}

	b, err := segment.Build(src)
	if err != nil {
		return err
	}
	return r.Publisher.Publish(ctx, r.EditOf(p, epoch, metadata.CauseRepair, old.ID), b)
}
