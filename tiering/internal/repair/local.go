package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// RepairFromBucket brings damaged local segments back from the bucket, where they are live. What is
// not there is left to LocalPass.
func (r *Repairer) RepairFromBucket(ctx context.Context, p *replica.Partition) error {
	var errs []error
	epoch := p.LeaderEpoch()
	for _, d := range p.Log().Damaged() {
		live, err := r.Catalog.LoadPacked(ctx, p.Key())
		if err != nil {
			return err
		}
		rows, err := r.RecentRows(ctx, p, live)
		if err != nil {
			return err
		}
		row := holderOf(rows, d.SegmentInfo)
		if row == nil || row.CompactedTo > 0 {
			continue
		}

		// After an unclean election the bucket may have the records of another leader
		// at the same offsets.
		has, err := r.UpdateCoverage(ctx, p, epoch, rows)
		if err != nil {
			return err
		}
		if !manifest.AnyFollowsOtherRecords(p.Log(), rows) {
			has.From = min(has.From, row.BaseOffset) // row may lie before a gap
		}
		if !has.SharedWith(p.Log().Epochs()).Holds(d.BaseOffset, d.EndOffset) {
			continue // it has other records at these offsets
		}

		if err := r.repairSegment(ctx, p.Log(), d.SegmentInfo, row); err != nil {
			errs = append(errs, fmt.Errorf("repairing [%d, %d): %w", d.BaseOffset, d.EndOffset, err))
		}
	}
	return errors.Join(errs...)
}

// holderOf finds the live segment that has the records of a sealed local one: a copy of it, or a
// segment into which that was merged. nil: there is none.
func holderOf(rows []metadata.RemoteSegment, s commitlog.SegmentInfo) *metadata.RemoteSegment {
	i := manifest.SegmentOf(rows, s.BaseOffset)
	if i >= len(rows) || !s.Sealed {
		return nil
	}
	r := &rows[i]
	if r.BaseOffset > s.BaseOffset || r.EndOffset < s.EndOffset {
		return nil
	}
	return r
}

// repairSegment replaces the bytes of the local segment s by those that the live segment row has.
func (r *Repairer) repairSegment(ctx context.Context, l *commitlog.Log, s commitlog.SegmentInfo,
	row *metadata.RemoteSegment) error {
	// A store may fall silent in the middle. The repair has as long as the upload had.
	ctx, cancel := r.UploadTime(ctx)
	defer cancel()

	if row.BaseOffset != s.BaseOffset || row.EndOffset != s.EndOffset || row.LogBytes != s.Bytes {
		return r.repairFromChunks(ctx, l, s, row)
	}
	body, err := segment.GetLog(ctx, r.Config.Bucket, row)
	if err != nil {
		r.NoteDamage(ctx, row, err)
		return err
	}
	defer body.Close()
	return l.Repair(row.BaseOffset, &objstore.CheckedReader{R: body, Want: row.LogCRC32C, Key: segment.LogKey(row)})
}

// patchBackoff is the pause after a live segment has failed to patch a local one.
const patchBackoff = 10 * time.Minute

// A patchKey names a live segment, and a local one by its base offset.
type patchKey struct {
	live uuid.UUID
	base int64
}

// repairFromChunks is repairSegment for a live segment that has more offsets than s, or other bytes.
// Only the bucket's errors are returned, because errors delay the partition's uploads.
func (r *Repairer) repairFromChunks(ctx context.Context, l *commitlog.Log, s commitlog.SegmentInfo,
	row *metadata.RemoteSegment) error {
	key := patchKey{row.ID, s.BaseOffset}
	if at, failed := r.patchFailures.Load(key); failed && time.Since(at.(time.Time)) < patchBackoff {
		return nil
	}
	table, err := segment.FetchTable(ctx, r.Config.Bucket, row)
	if err != nil {
		r.NoteDamage(ctx, row, err)
		return err
	}
	read := func(from, to int64) *partReader {
		return &partReader{ctx: ctx, bucket: r.Config.Bucket, row: row, from: from, to: to, table: table,
			chunk: segment.ChunkOf(table.Chunks, from),
			last:  min(segment.ChunkOf(table.Chunks, to-1), len(table.Chunks)-1)}
	}
	merged := row.BaseOffset != s.BaseOffset || row.EndOffset != s.EndOffset
	if merged && l.Repair(s.BaseOffset, read(s.BaseOffset, s.EndOffset)) == nil {
		return nil
	}

	// The sizes differ, so the bucket replaces only the damaged batches, as another replica would.
	var bucketErr error
	err = l.Patch(s.BaseOffset, []commitlog.Source{func(offset int64) ([]byte, error) {
		part := read(offset, row.EndOffset)
		for len(part.data) == 0 && part.chunk <= part.last && bucketErr == nil {
			bucketErr = part.next()
		}
		return part.data, bucketErr
	}}, func(int) error { return ctx.Err() })
	if err == nil || bucketErr != nil || ctx.Err() != nil {
		return err
	}
	r.patchFailures.Store(key, time.Now())
	r.Log.Warn("a damaged segment is not repaired from the bucket yet, will be tried again", "log", l.Name(),
		"first_offset", s.BaseOffset, "end_offset", s.EndOffset, "error", err)
	return nil
}

// partReader reads the batches of a live segment that have the offsets [from, to), and checks the
// checksums of their chunks.
type partReader struct {
	ctx         context.Context
	bucket      objstore.Bucket
	row         *metadata.RemoteSegment
	from, to    int64
	table       *segment.Bundle
	chunk, last int    // the next chunk to read, and the last one
	data        []byte // of the chunk before, what was not read yet
}

func (c *partReader) Read(p []byte) (n int, err error) {
	for len(c.data) == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	n = copy(p, c.data)
	c.data = c.data[n:]
	return n, nil
}

// next fetches the next chunk. io.EOF: there is none.
func (c *partReader) next() error {
	if c.chunk > c.last {
		return io.EOF
	}
	data, err := segment.FetchChunk(c.ctx, c.bucket, c.table, c.row, c.chunk)
	if err != nil {
		return err
	}
	c.data = data[segment.FindBatch(data, c.from):segment.FindBatch(data, c.to)]
	c.chunk++
	return nil
}

// LocalPass has other replicas repair the damaged segments of all logs here, one log after another.
// That needs neither the bucket nor Postgres.
func (r *Repairer) LocalPass(ctx context.Context) error {
	round := r.LocalRepairs.Round()
	damaged := map[metadata.TopicPartition]bool{}
	r.Config.Partitions.All(func(p *replica.Partition) {
		if len(p.Log().Damaged()) > 0 {
			damaged[p.Key()] = true
			round.Do(ctx, p.Key(), p.LeaderEpoch(), func() error { return r.repairFromReplicas(ctx, p) })
		}
	})
	r.LocalRepairs.RetainOnly(func(tp metadata.TopicPartition) bool { return damaged[tp] })
	r.Unrepaired.RetainOnly(func(tp metadata.TopicPartition) bool { return damaged[tp] })
	return round.Wait(ctx)
}

// repairFromReplicas has other replicas repair the damaged segments of p, and tells the operator if they cannot.
func (r *Repairer) repairFromReplicas(ctx context.Context, p *replica.Partition) error {
	// PatchDamage leaves segments for later that are not committed.
	var tried []int64
	for _, d := range p.Log().Damaged() {
		if d.Sealed && d.EndOffset <= p.Offsets().HighWatermark {
			tried = append(tried, d.BaseOffset)
		}
	}
	repaired, err := p.PatchDamage(ctx)
	passable := ctx.Err() == nil && r.Unrepaired.Set(p.Key(), tried)

	// Uploads that have failed at the damage need not wait for the end of their pause.
	if repaired > 0 || passable {
		r.Uploads.RetainOnly(func(tp metadata.TopicPartition) bool { return tp != p.Key() })
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("a damaged segment is not repaired from another replica yet, will be tried again", "topic",
			p.Topic(), "partition", p.Key().Partition, "error", err)
	}
	return err
}
