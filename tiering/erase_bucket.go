package tiering

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// eraseBucket goes through all objects of a partition that is led here. It deletes none: it dooms
// those that have the keys, and the sweeper deletes them after its grace. Until then readers finish
// with them, and a standby of Postgres and the next backup hear of the new ones.
//
// late is the newest upload that may still bring the keys, or nil.
func (j *erasureJob) eraseBucket(ctx context.Context, p partition,
	erasure commitlog.Erasure) (late *metadata.RemoteSegment, err error) {
	if j.m.cfg.Bucket == nil || erasure.End == 0 {
		return nil, nil
	}
	if !j.m.ConfirmOwnership(ctx) {
		return nil, errors.New("the bucket belongs to another cluster now")
	}
	epoch := p.LeaderEpoch()

	// An upload has its row before its objects. So the rows are read after the listing.
	listed, err := j.listObjects(ctx, p.Key())
	if err != nil {
		return nil, err
	}
	unread, err := j.store.UnreadSegments(ctx, p.Key())
	if err != nil {
		return nil, err
	}
	live, err := j.m.catalog.read(ctx, p.Key())
	if err != nil {
		return nil, err
	}

	// An object that has to wait does not hold up the others, unless the store is away.
	var obstacles []error
	rows := slices.Concat(live, unread)
	for i := range rows {
		j.showProgress(ctx, "partition %d: it is at segment %d of %d in the bucket", p.Key().Partition, i+1, len(rows))
		delete(listed, rows[i].ID)
		err := j.eraseRow(ctx, p, epoch, &rows[i], erasure)
		if err != nil && !saysDamaged(err) {
			return nil, err
		}
		obstacles = append(obstacles, err)
		if j.mayBringKeys(&rows[i], erasure) {
			late = laterUpload(late, new(rows[i]))
		}
	}
	for _, segment := range listed {
		obstacles = append(obstacles, j.checkUnknown(ctx, &segment, erasure))
	}
	return late, firstOf(obstacles)
}

// firstOf returns the first of errs that is not nil.
func firstOf(errs []error) error {
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

// listObjects returns the segments of tp whose bytes the bucket has, as their keys describe them.
func (j *erasureJob) listObjects(ctx context.Context, tp metadata.TopicPartition) (map[uuid.UUID]metadata.RemoteSegment,
	error) {
	listed := map[uuid.UUID]metadata.RemoteSegment{}
	err := j.m.cfg.Bucket.List(ctx, PartitionPrefix(tp), "", func(o ObjectInfo) bool {
		if segment, isLog, ok := ParseKey(o.Key); ok && isLog {
			listed[segment.ID] = segment
		}
		return true
	})
	return listed, err
}

// eraseRow rewrites or dooms a segment if its object has the keys.
func (j *erasureJob) eraseRow(ctx context.Context, p partition, epoch int32, row *metadata.RemoteSegment,
	erasure commitlog.Erasure) error {
	holds, err := j.inspect(ctx, row, erasure)
	if err != nil || !holds || j.DryRun {
		return err
	}

	if row.State == metadata.SegmentLive {
		err = j.rewrite(ctx, p, epoch, row, erasure)
		if Damaged(ctx, j.m.cfg.Bucket, row, err) {
			return j.awaitHealing(row, err)
		}
		return err
	}

	// The other records of what retention has removed can be restored as before. What a fork shares
	// stays as it is, and the receipt says so.
	if row.State == metadata.SegmentDoomed && slices.Contains(metadata.RetentionReasons(), row.Reason) {
		shared, err := j.store.IsShared(ctx, row.ID)
		if err != nil || shared {
			return err
		}
		if err := j.rewrite(ctx, p, epoch, row, erasure); !Damaged(ctx, j.m.cfg.Bucket, row, err) {
			return err
		}
	}
	return j.store.DoomErased(ctx, row.ID, j.m.cfg.Self)
}

// inspect reads the object of a segment, unless it has done so before, and notes it in Postgres if
// it has the keys. A damaged object that is not live counts as one that has them.
func (j *erasureJob) inspect(ctx context.Context, row *metadata.RemoteSegment, erasure commitlog.Erasure) (holds bool,
	err error) {
	if found, known := j.objects[row.ID]; known || row.BaseOffset >= erasure.End {
		return found != nil, nil
	}

	// A fork must let go of an object that has the keys behind the part that the fork shares. Else
	// that object would stay for ever.
	if row.Shares != nil {
		erasure.End = math.MaxInt64
		erasure.LeaderEpoch = math.MaxInt32
	}
	var hits commitlog.Hits
	err = eachBatch(ctx, j.m.cfg.Bucket, row.Objects(), func(b record.Batch) error { return erasure.Count(b, &hits) })
	switch {
	case err == nil:
	case row.State == metadata.SegmentLive && saysDamaged(err):
		return false, j.awaitHealing(row, err)
	case errors.Is(err, ErrNotFound): // it was deleted, or its upload has yet to bring it
		return false, nil
	case !saysDamaged(err):
		return false, err
	}

	if hits.Records == 0 && err == nil {
		j.objects[row.ID] = nil
		return false, nil
	}
	found := metadata.Finding{Partition: row.TopicPartition.Partition, Broker: metadata.NoBroker, Name: LogKey(row),
		Segment: row.Objects().ID, Records: hits.Records, FirstOffset: hits.FirstOffset, LastOffset: hits.LastOffset}
	if err := j.store.NoteFinding(ctx, j.ID, found); err != nil {
		return false, err
	}
	j.objects[row.ID] = &found
	return true, nil
}

// awaitHealing reports a live segment as damaged, and returns what the erasure waits for.
func (j *erasureJob) awaitHealing(row *metadata.RemoteSegment, damage error) error {
	j.m.suspects.add(row.ID, damage)
	return fmt.Errorf("offsets %d to %d are damaged in the bucket, and have to be healed or given up first "+
		"(varve tier verify): %w", row.BaseOffset, row.EndOffset-1, damage)
}

// checkUnknown returns an error if an object for which no row was found has the keys, or is
// damaged. Brokers delete only what Postgres names: the object may be the last copy of records that
// it has lost.
func (j *erasureJob) checkUnknown(ctx context.Context, segment *metadata.RemoteSegment,
	erasure commitlog.Erasure) error {
	holds, err := j.inspect(ctx, segment, erasure)
	if err != nil || !holds || j.DryRun {
		return err
	}

	named, err := j.store.NamedSegments(ctx, []uuid.UUID{segment.ID})
	if err != nil {
		return err
	}
	if named[segment.ID] {
		return errors.New("its segments in the bucket have changed while they were listed")
	}

	// The sweeper may have deleted it since the listing.
	if _, err := j.m.cfg.Bucket.Stat(ctx, LogKey(segment)); err != nil {
		if errors.Is(err, ErrNotFound) {
			return nil
		}
		return err
	}

	what := "have the keys"
	if j.objects[segment.ID].Records == 0 {
		what = "are damaged and may have the keys"
	}
	return fmt.Errorf("the unknown objects %s.{log,idx} %s: delete them if varve tier verify misses no offsets",
		strings.TrimSuffix(LogKey(segment), ".log"), what)
}

// eachBatch calls f with every batch of a segment in the bucket. It checks each batch before, and
// at the end all bytes if the row has their checksum. b is valid until f returns.
func eachBatch(ctx context.Context, bucket Bucket, row *metadata.RemoteSegment, f func(b record.Batch) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, err := getLog(ctx, bucket, row)
	if err != nil {
		return err
	}
	body = Lively(body, defaultSilence, cancel)
	defer func() { _ = body.Close() }()

	// The row of an upload that was never committed has neither size nor checksum.
	var all io.Reader = body
	if row.LogBytes > 0 {
		all = &checkedReader{r: body, want: row.LogCRC32C, key: LogKey(row)}
	}
	return readBatches(all, LogKey(row), f)
}

// readBatches calls f with every batch in the body of the object with this key.
func readBatches(body io.Reader, key string, f func(b record.Batch) error) error {
	in := bufio.NewReaderSize(body, 256<<10)
	var buf bytes.Buffer
	for {
		b, err := readBatch(in, &buf)
		if err != nil {
			return &ObjectError{"get", key, err}
		}
		if b == nil {
			return nil
		}
		if err := f(b); err != nil {
			return err
		}
	}
}

// readBatch reads the next batch into buf and checks it. It returns nil where the batches end.
func readBatch(in io.Reader, buf *bytes.Buffer) (record.Batch, error) {
	buf.Reset()
	n, err := io.CopyN(buf, in, record.HeaderSize)
	if n == 0 && err == io.EOF {
		return nil, nil
	}

	// The buffer grows with what comes, so a damaged length takes no more memory than the object.
	if err == nil {
		_, err = io.CopyN(buf, in, record.Batch(buf.Bytes()).Size()-record.HeaderSize)
	}
	b := record.Batch(buf.Bytes())
	if err == io.EOF || err == nil && (b.Size() != int64(len(b)) || !b.CheckCRC()) {
		return nil, errDamaged
	}
	return b, err
}

// rewrite uploads a segment again without the records of the erasure, and has the new objects take
// the place of the old ones. A segment of a fork gets objects of its own.
func (j *erasureJob) rewrite(ctx context.Context, p partition, epoch int32, old *metadata.RemoteSegment,
	erasure commitlog.Erasure) error {
	m := j.m
	ctx, cancel := m.uploadTime(ctx)
	defer cancel()

	bundle, err := fetchBundle(ctx, m.cfg.Bucket, old)
	if err != nil {
		return err
	}
	if old.State == metadata.SegmentLive && differsFrom(p, old, bundle) {
		return fmt.Errorf("the bucket has other records below offset %d than the leader's log, which has to replace "+
			"them first", old.EndOffset)
	}

	file, err := m.scratchFor(p, old.LogBytes)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it has no name any more
	size, err := j.copyWithout(ctx, old, erasure, io.NewOffsetWriter(file, 0))
	if err != nil {
		return err
	}

	// All batches have stayed, and with them the aborted transactions and the leader epochs.
	src := source{log: file, reindex: true, indexInterval: p.Config().IndexIntervalBytes,
		Bundle: Bundle{Topic: p.Topic(), TxnIndex: bundle.TxnIndex, LeaderEpochs: bundle.LeaderEpochs}}
	src.takeProducers(old, bundle)
	row := &src.Segment
	*row = metadata.RemoteSegment{ID: j.newSegmentID(), TopicPartition: old.TopicPartition,
		BaseOffset: old.BaseOffset, EndOffset: old.EndOffset, LogBytes: size}
	edit := m.editOf(p, epoch, metadata.CauseEraseRemoved, old.ID)
	if old.State == metadata.SegmentLive {
		row.Reason = old.Reason
		edit.Cause = metadata.CauseErase
	}

	// The errors of the new objects are not wrapped: they must not pass for damage of the old ones.
	made, err := build(src)
	if err != nil {
		return fmt.Errorf("the rewritten segment [%d, %d): %v", row.BaseOffset, row.EndOffset, err)
	}
	if made.Copy, err = m.copyWith(ctx, p, old, row.ID); err != nil {
		return err
	}
	publisher := m.publisher.through(leaderEditor{manifest: m.cfg.Manifest, erased: j.store})
	if err := publisher.stage(ctx, &edit, made); err != nil {
		return fmt.Errorf("uploading [%d, %d): %v", row.BaseOffset, row.EndOffset, err)
	}

	// The object may have been found in an earlier round. This one must not be the last either.
	if err := j.store.NoteFinding(ctx, j.ID, *j.objects[old.ID]); err != nil {
		return err
	}
	if err := publisher.commit(ctx, edit); err != nil {
		return err
	}
	j.objects[row.ID] = nil
	m.log.Info("rewrote a segment in the bucket without erased keys", "topic", p.Topic(), "partition",
		p.Key().Partition, "first_offset", row.BaseOffset, "end_offset", row.EndOffset)
	return nil
}

// copyWith returns the segments of the copy of a compacted log when segment by has replaced old. It
// returns nil if old belongs to no copy. A restore from an older backup takes a copy only as a
// whole, and finds in this list what that is.
func (m *Manager) copyWith(ctx context.Context, p partition, old *metadata.RemoteSegment,
	by uuid.UUID) ([]uuid.UUID, error) {
	// A removed segment is in no list. Without the section it would pass for one that was added.
	if old.State != metadata.SegmentLive && old.IsOfCopy() {
		return []uuid.UUID{}, nil
	}
	if old.State != metadata.SegmentLive || old.Reason != metadata.CopyOfCompacted && !p.Config().RemoteCopy {
		return nil, nil
	}
	rows, err := m.catalog.read(ctx, p.Key())
	ids := idsOf(rows)
	if i := slices.Index(ids, old.ID); i >= 0 {
		ids[i] = by
	}
	return ids, err
}

// differsFrom reports whether a live segment has records of another history than p's log, as after
// an unclean election. A new upload in this leader's epoch would pass for the log's own.
func differsFrom(p partition, row *metadata.RemoteSegment, b *Bundle) bool {
	shared := coverage{to: row.EndOffset, epochs: b.LeaderEpochs}.sharedWith(p.Log().Epochs())
	return shared.epochs != nil && shared.to < row.EndOffset
}

// copyWithout writes the batches of a segment to w, without the records of the erasure.
func (j *erasureJob) copyWithout(ctx context.Context, row *metadata.RemoteSegment, erasure commitlog.Erasure,
	w io.Writer) (size int64, err error) {
	out := bufio.NewWriterSize(w, 1<<20)
	err = eachBatch(ctx, j.m.cfg.Bucket, row, func(b record.Batch) error {
		kept, err := erasure.Apply(b)
		if err != nil {
			return err
		}
		size += int64(len(kept))
		_, err = out.Write(kept)
		return err
	})
	if err != nil {
		return 0, err
	}
	return size, out.Flush()
}
