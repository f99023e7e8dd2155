package tiering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/internal/vfs"
	"varve/metadata"
	"varve/replica"
)

// merges is what a Manager knows of its merges. But for attempts it belongs to the goroutine that
// merges.
type merges struct {
	*attempts
	limit  *rate.Limiter           // of what is read and written
	spoilt map[uuid.UUID]time.Time // when it was found out that a segment must not be merged
}

// mergeBurst is how many bytes are read or written at once.
const mergeBurst = 1 << 20

func newMerges(a *attempts) merges {
	return merges{attempts: a, limit: rate.NewLimiter(0, mergeBurst), spoilt: map[uuid.UUID]time.Time{}}
}

// unfit reports whether a segment is known to be one that must not be merged.
func (g *merges) unfit(segment uuid.UUID) bool { return !g.spoilt[segment].IsZero() }

// mergePass merges small segments of the partitions that are led here, one run after another. It
// ends at the first failure that is not about a segment, for the next one would most likely fail,
// too. The next pass goes on.
func (m *Manager) mergePass(ctx context.Context) error {
	// What was damaged a day ago may be whole again.
	maps.DeleteFunc(m.merges.spoilt, func(_ uuid.UUID, since time.Time) bool { return time.Since(since) > day })

	round := m.merges.Round()
	failed := false
	m.cfg.Partitions.Each(func(p *replica.Partition) {
		if failed {
			return
		}
		epoch := p.LeaderEpoch()
		round.Do(ctx, p.Key(), epoch, func() error {
			err := m.mergePartition(ctx, p, epoch)
			if err == nil || ctx.Err() != nil || overtaken(p, epoch, err) {
				return nil // if anything is left, the next leader does it
			}
			failed = true
			m.metrics.errors.WithLabelValues("merge").Inc()
			m.log.Warn("small segments in the bucket are not merged yet, will be tried again", "topic", p.Topic(),
				"partition", p.Key().Partition, "error", err)
			return err
		})
	})
	m.merges.RetainOnly(m.leads)
	return round.Wait(ctx)
}

// mergePartition merges what planMerges says of p's live segments, as the leader in epoch epoch.
func (m *Manager) mergePartition(ctx context.Context, p *replica.Partition, epoch int32) error {
	now := m.now()
	if cfg := p.Config(); !cfg.RemoteStorage || cfg.RemoteCopyDisabled || now.IsZero() {
		return nil
	}
	packed, err := m.packed(ctx, p)
	if err != nil {
		return err
	}

	// The rows of a partition without small segments stay packed.
	rules := mergeRulesOf(p.Config(), now, p.Offsets().LogStart, m.merges.unfit)
	rules.largest = min(rules.largest, m.mostMerged())
	if !rules.isSmall(packed.smallest) {
		return nil
	}

	rows := packed.rows()
	runs, err := m.planFit(ctx, rows, rules)
	if err != nil || len(runs) == 0 {
		return err
	}

	// After an unclean election the bucket may have other records than the leader's log. They are
	// about to be replaced.
	epochs, err := m.epochsOf(ctx, p, rows)
	if err != nil {
		return err
	}
	has := coverage{to: tieredEnd(rows), epochs: epochs}
	if shared := has.sharedWith(p.Log().Epochs()); shared.to < has.to || anyFollowsOtherRecords(p.Log(), rows) {
		return nil
	}

	for _, run := range runs {
		if ctx.Err() != nil || !p.Leading() || !m.allowMerge(ctx) {
			return nil
		}
		if err := m.merge(ctx, p, epoch, run); err != nil {
			first := &run[0]
			last := &run[len(run)-1]
			return fmt.Errorf("merging [%d, %d): %w", first.BaseOffset, last.EndOffset, err)
		}
	}
	return nil
}

// planFit is planMerges without segments that Postgres knows to be unfit.
func (m *Manager) planFit(ctx context.Context, rows []metadata.RemoteSegment,
	rules mergeRules) (runs [][]metadata.RemoteSegment, err error) {
	for {
		runs = planMerges(rows, rules)
		if len(runs) == 0 {
			return nil, nil
		}

		// After years without merges there may be a million, which take a statement longer than it
		// may.
		var unfit []uuid.UUID
		for ids := range slices.Chunk(idsOf(slices.Concat(runs...)), 10_000) {
			some, err := m.cfg.Manifest.Unmergeable(ctx, ids)
			if err != nil {
				return nil, err
			}
			unfit = append(unfit, some...)
		}
		if len(unfit) == 0 {
			return runs, nil
		}

		// Without them, others are planned. Each round notes one more at least.
		for _, id := range unfit {
			m.merges.spoilt[id] = time.Now()
		}
	}
}

// mostMerged is how many bytes a merged segment may have so that reading and writing them takes at
// most half of the time that an upload has.
func (m *Manager) mostMerged() int64 {
	bytes := float64(m.cfg.MergeRate()) * (m.cfg.IntentGrace / 4 * 3 / 2).Seconds()
	return int64(min(bytes/2, math.MaxInt32))
}

// allowMerge sets the rate of the next merge, and reports whether there may be one now. A pass over
// many partitions may last for days, in which all of that changes.
func (m *Manager) allowMerge(ctx context.Context) bool {
	bytesPerSecond := m.cfg.MergeRate()
	m.merges.limit.SetLimit(rate.Limit(bytesPerSecond))
	return bytesPerSecond > 0 && !m.short.Load() && !m.leaderSlots.Saturated() && !m.cfg.Refused() &&
		m.ConfirmOwnership(ctx)
}

// merge puts one segment in the place of run, live segments of p without a gap. A part that is
// damaged is reported, and ends the merge without an error.
func (m *Manager) merge(ctx context.Context, p partition, epoch int32, run []metadata.RemoteSegment) error {
	ctx, cancel := m.uploadTime(ctx)
	defer cancel()

	started := time.Now()
	size := int64(0)
	for i := range run {
		size += run[i].LogBytes
	}
	file, err := m.scratchFor(p, size)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it has no name any more

	merged, err := m.join(ctx, p, run, file)
	var damaged *partError
	if errors.As(err, &damaged) && Damaged(ctx, m.cfg.Bucket, damaged.row, damaged.error) {
		m.merges.spoilt[damaged.row.ID] = time.Now()
		m.suspects.add(damaged.row.ID, damaged.error)
		return nil
	}
	if err != nil {
		return err
	}

	row := &merged.Segment
	merged.log = pacedAt{ctx, file, m.merges.limit}
	edit := m.editOf(p, epoch, metadata.CauseMerge, idsOf(run)...)
	if err := m.publisher.stage(ctx, &edit, merged); err != nil {
		return err
	}
	if err := m.publisher.commit(ctx, edit); err != nil {
		if p.Offsets().LogStart > row.BaseOffset {
			return nil // retention or DeleteRecords was faster, and the next pass plans without what is gone
		}
		return err
	}

	m.metrics.merged(len(run), *row)
	m.log.Info("merged small segments in the bucket", "topic", p.Topic(), "partition", p.Key().Partition,
		"first_offset", row.BaseOffset, "end_offset", row.EndOffset, "segments", len(run), "bytes", row.LogBytes,
		"took", time.Since(started))
	return nil
}

func idsOf(rows []metadata.RemoteSegment) []uuid.UUID {
	ids := make([]uuid.UUID, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	return ids
}

// A partError says which part of a merged segment could not be read, and why.
type partError struct {
	row *metadata.RemoteSegment
	error
}

func (e *partError) Unwrap() error { return e.error }

// join reads run from the bucket into file, and builds one segment of it. The error may be a
// *partError.
func (m *Manager) join(ctx context.Context, p partition, run []metadata.RemoteSegment, file *vfs.File) (*built, error) {
	last := &run[len(run)-1]
	src := source{log: file, reindex: true, indexInterval: p.Config().IndexIntervalBytes}
	src.Topic = p.Topic()
	src.Segment = metadata.RemoteSegment{TopicPartition: p.Key(), BaseOffset: run[0].BaseOffset,
		EndOffset: last.EndOffset}

	// The bytes follow one another, and so do the aborted transactions, whose offsets are absolute.
	// What is known at the end of the last part is known at the end of all.
	for i := range run {
		part := &run[i]
		if err := m.fetchPart(ctx, part, io.NewOffsetWriter(file, src.Segment.LogBytes)); err != nil {
			return nil, &partError{part, err}
		}
		src.Segment.LogBytes += part.LogBytes
		if !part.HasTxnIndex && part != last {
			continue
		}

		b, err := fetchBundle(ctx, m.cfg.Bucket, part)
		if err != nil {
			return nil, &partError{part, err}
		}
		src.TxnIndex = append(src.TxnIndex, b.TxnIndex...)
		src.takeProducers(part, b)
		src.LeaderEpochs = b.LeaderEpochs
	}
	src.TxnIndex = sortAborted(src.TxnIndex)

	// Every batch is read once more, from the file: the disk may have damaged it.
	return build(src)
}

// fetchPart copies the bytes of a live segment to w, and checks that they are all there.
func (m *Manager) fetchPart(ctx context.Context, row *metadata.RemoteSegment, w io.Writer) error {
	body, err := m.cfg.Bucket.Get(ctx, LogKey(row), 0, -1)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()

	n, err := io.Copy(w, &checkedReader{r: paced{ctx, body, m.merges.limit}, want: row.LogCRC32C, key: LogKey(row)})
	if err == nil && n != row.LogBytes {
		err = &ObjectError{"get", LogKey(row), fmt.Errorf("%w: %d bytes, not %d", ErrDisagree, n, row.LogBytes)}
	}
	return err
}

// paced reads no faster than its limit.
type paced struct {
	ctx   context.Context
	r     io.Reader
	limit *rate.Limiter
}

func (p paced) Read(b []byte) (int, error) {
	n, err := p.r.Read(b[:min(len(b), p.limit.Burst())])
	if late := p.limit.WaitN(p.ctx, n); late != nil {
		return n, late
	}
	return n, err
}

// pacedAt is paced for what a driver sends.
type pacedAt struct {
	ctx   context.Context
	r     io.ReaderAt
	limit *rate.Limiter
}

func (p pacedAt) ReadAt(b []byte, offset int64) (n int, err error) {
	for n < len(b) && err == nil {
		part := b[n:min(len(b), n+p.limit.Burst())]
		if err := p.limit.WaitN(p.ctx, len(part)); err != nil {
			return n, err
		}
		var read int
		read, err = p.r.ReadAt(part, offset+int64(n))
		n += read
	}
	return n, err
}
