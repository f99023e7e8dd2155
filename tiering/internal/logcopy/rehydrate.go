package logcopy

import (
	"context"
	"fmt"
	"iter"
	"time"

	"varve/commitlog"
	"varve/internal/base/reserve"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// Rehydrate brings back what a compacted log has in the bucket only, because compaction works on the
// disk: the log began anew from the bucket, or the topic was not compacted before. Meanwhile
// consumers read it from the bucket.
//
// The log gets all of it or nothing. If it got a part, the rest might be of a later copy, and have
// values of which that part lacks the tombstones.
func (c *Copier) Rehydrate(ctx context.Context, p tier.Partition) error {
	o := p.Offsets()
	if !p.Config().RemoteCopy || o.LocalStart <= o.LogStart || c.Config.Refused() {
		return nil
	}
	epoch := p.LeaderEpoch()
	rows, err := c.Catalog.Load(ctx, p.Key())
	if err != nil {
		return err
	}
	if err := c.reportGaps(ctx, p, rows, o); err != nil {
		return err
	}
	has, err := c.UpdateCoverage(ctx, p, epoch, rows)
	if err != nil {
		return err
	}

	missing := missingRows(rows, o, has.BeforeGap().SharedWith(p.Log().Epochs()))
	if len(missing) == 0 {
		return nil
	}
	request := tier.SpaceRequest("the download of a compacted log", p, diskBytes(missing))
	request.KeepMinFree = true
	space, err := c.Disk.Reserve(request)
	if err != nil {
		c.warnNoRoom(p, err)
		return nil
	}
	defer space.Release()

	ctx, release, ok := c.holdCompaction(ctx, p)
	if !ok {
		return nil
	}
	defer release()

	if err := p.Log().Prepend(c.download(ctx, p, missing, space)); err != nil {
		return fmt.Errorf("bringing [%d, %d) back to the disk: %w", o.LogStart, o.LocalStart, whyGivenUp(ctx, err))
	}
	c.Log.Info("a compacted log is whole again", "topic", p.Topic(), "partition", p.Key().Partition, "log_start",
		o.LogStart)
	return nil
}

// download returns the segments of rows, the newest first. It logs its progress.
func (c *Copier) download(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment,
	space *reserve.Reservation) iter.Seq2[commitlog.Earlier, error] {
	return func(yield func(commitlog.Earlier, error) bool) {
		var told time.Time
		for i := len(rows) - 1; i >= 0; i-- {
			if time.Since(told) >= c.Config.TaskInterval {
				told = time.Now()
				c.Log.Info("a compacted log comes back from the bucket", "topic", p.Topic(), "partition",
					p.Key().Partition, "missing_bytes", diskBytes(rows[:i+1]))
			}
			if !c.downloadSegment(ctx, &rows[i], yield) {
				return
			}
			space.Wrote(diskBytes(rows[i : i+1]))
		}
	}
}

// missingRows returns the live segments with records that only the bucket has, up to where the
// local log begins. There are none while the bucket has a gap before that, or another history.
func missingRows(rows []metadata.RemoteSegment, o replica.Offsets, has tier.Coverage) []metadata.RemoteSegment {
	from := manifest.SegmentOf(rows, o.LogStart)
	to := manifest.SegmentOf(rows, o.LocalStart-1)
	if to == len(rows) || rows[to].BaseOffset >= o.LocalStart || !has.Holds(rows[from].BaseOffset, o.LocalStart) {
		return nil
	}
	return rows[from : to+1]
}

// diskBytes returns how much of a disk the segments of rows take, with their indexes.
func diskBytes(rows []metadata.RemoteSegment) (bytes int64) {
	for i := range rows {
		bytes += rows[i].LogBytes + rows[i].IdxBytes
	}
	return bytes
}

// warnNoRoom logs that the disk of p has no room for its log, unless the log has said so before.
func (c *Copier) warnNoRoom(p tier.Partition, err error) {
	if c.States.NoteNoRoom(p.Key()) {
		c.Log.Warn("a compacted log has no room on the disk", "topic", p.Topic(), "partition", p.Key().Partition,
			"error", err, "hint", "its older records are read from the bucket, and are not compacted; make space")
	}
}

// downloadSegment hands a live segment to take, or the error, and returns whether to go on.
func (c *Copier) downloadSegment(ctx context.Context, row *metadata.RemoteSegment,
	take func(commitlog.Earlier, error) bool) bool {
	// A store may fall silent in the middle. This has as long as the upload had.
	ctx, cancel := c.UploadTime(ctx)
	defer cancel()

	bundle, err := segment.FetchBundle(ctx, c.Config.Bucket, row)
	if err != nil {
		c.NoteDamage(ctx, row, err)
		take(commitlog.Earlier{}, err)
		return false
	}
	body, err := segment.GetLog(ctx, c.Config.Bucket, row)
	if err != nil {
		c.NoteDamage(ctx, row, err)
		take(commitlog.Earlier{}, err)
		return false
	}
	defer func() { _ = body.Close() }() // read only

	return take(commitlog.Earlier{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: row.LogBytes,
		Log: &objstore.CheckedReader{R: body, Want: row.LogCRC32C, Key: segment.LogKey(row)}, TxnIndex: bundle.TxnIndex,
		ProducerSnapshot: segment.ProducersOf(row, bundle)}, nil)
}
