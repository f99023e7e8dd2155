package tiering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/jobs"
	"varve/internal/vfs"
	"varve/metadata"
	"varve/replica"
)

// A live segment whose objects are damaged or missing is uploaded again. Its bytes are whatever has
// the checksum that Postgres knows of them: in the leader's log, in the bucket if only the index is
// lost, or in the log of another replica. So it does not matter who led when, nor where each log
// has cut its segments. The index is taken over if it is sound, and else made anew from the bytes
// and from the index of the segment before.

// healPass uploads those segments again that are damaged and whose partitions are led here, one
// after another.
func (m *Manager) healPass(ctx context.Context) error {
	if m.cfg.Refused() {
		return jobs.ErrSkipped
	}
	if err := m.reportSuspects(ctx); err != nil {
		return err
	}

	round := m.heals.Round()
	err := eachDamaged(ctx, m.cfg.Ledger, func(row *metadata.RemoteSegment) {
		p, err := m.cfg.Partitions.Partition(row.TopicPartition)
		if err == nil && p.Leading() && p.Config().InBucket() && !p.Config().RemoteCopyDisabled &&
			m.ConfirmOwnership(ctx) {
			epoch := p.LeaderEpoch()
			round.Do(ctx, p.Key(), epoch, func() error { return m.healLed(ctx, p, epoch, row) })
		}
	})
	m.heals.RetainOnly(m.leads)
	return errors.Join(err, round.Wait(ctx))
}

// healLed is heal for a partition that is led here. It logs and counts a failure.
func (m *Manager) healLed(ctx context.Context, p *replica.Partition, epoch int32, row *metadata.RemoteSegment) error {
	err := m.heal(ctx, p, epoch, row.ID)
	if err == nil || ctx.Err() != nil || overtaken(p, epoch, err) {
		return nil // if anything is left, the next leader does it
	}
	m.metrics.errors.WithLabelValues("heal").Inc()
	m.log.Warn("a damaged segment in the bucket is not replaced yet, will be tried again", "topic", p.Topic(),
		"partition", p.Key().Partition, "first_offset", row.BaseOffset, "end_offset", row.EndOffset, "error", err)
	return err
}

// reportSuspects tells Postgres which segments could not be read here.
func (m *Manager) reportSuspects(ctx context.Context) error {
	for segment, problem := range m.suspects.drain() {
		if _, err := m.cfg.Ledger.ReportDamage(ctx, segment, problem); err != nil {
			return err // the next read of these segments reports them again
		}
	}
	return nil
}

// errNowhere says that no replica has a segment's records any more.
var errNowhere = errors.New("no replica has these records on its disk")

// heal uploads a live segment of p again if it is damaged, as the leader in epoch epoch. If that is
// not possible, Postgres is told why.
func (m *Manager) heal(ctx context.Context, p healable, epoch int32, id uuid.UUID) error {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.IntentGrace/4*3) // as long as any upload
	defer cancel()

	rows, err := m.catalog.load(ctx, p.Key())
	if err != nil {
		return err
	}
	i := slices.IndexFunc(rows, func(r metadata.RemoteSegment) bool { return r.ID == id })
	if i < 0 {
		return nil // it was replaced or removed meanwhile
	}
	row := &rows[i]

	// A bit may have flipped on the way to the reader that reported the segment.
	left, err := examine(ctx, m.cfg.Bucket, row)
	if err != nil {
		return err
	}
	if left.problem == nil {
		return m.cfg.Ledger.SettleDamage(ctx, id, "")
	}

	log := m.log.With("topic", p.Topic(), "partition", p.Key().Partition, "first_offset", row.BaseOffset, "end_offset",
		row.EndOffset, "error", left.problem)

	// Compaction may have changed these bytes on every disk. The next upload makes a new copy.
	if p.Config().RemoteCopy && isReplaceable(row, p.Offsets()) {
		if m.copies.noteDamage(p.Key(), id) {
			log.Warn("the copy of a compacted log is damaged", "hint", "nothing needs doing: a new one is uploaded")
		}
		return nil
	}

	// The new segment would get this leader's epoch, which would hide that its records are others.
	if anyFollowsOtherRecords(p.Log(), rows[i:min(i+2, len(rows))]) {
		return errors.New("it lies before a gap, and the leader's log has other records at its offsets")
	}

	copied, err := m.copySegment(ctx, p, row, left)
	if errors.Is(err, errNowhere) {
		if !isWithdrawn(row) || m.awaited.again(id, time.Now()) {
			log.Error("a damaged segment in the bucket cannot be replaced", "reason", err,
				"hint", "bring its object back, or give its records up with varve tier accept-loss")
		}
		return m.cfg.Ledger.SettleDamage(ctx, id, err.Error())
	}
	if err != nil {
		return err
	}
	defer func() { _ = copied.Close() }() // it has no name any more

	if isWithdrawn(row) {
		left.bundle, err = withdrawnBundle(ctx, m.cfg.Bucket, row)
	}
	if err == nil && (left.bundle == nil || isPart(row)) {
		left.bundle, err = m.remakeBundle(ctx, p, rows, i, copied)
	}
	if err == nil && isWithdrawn(row) {
		err = left.bundle.abortOpen(row)
	}
	if err != nil {
		return err
	}
	if err := m.replaceSegment(ctx, p, epoch, row, left.bundle, copied); err != nil {
		return err
	}
	m.metrics.healed.Inc()
	log.Warn("a damaged segment in the bucket was replaced", "hint",
		"nothing needs doing: its records were found "+copied.source)
	return nil
}

// A condition is what the bucket still has of a live segment.
type condition struct {
	problem error   // nil: nothing is wrong
	bundle  *Bundle // nil: the index is damaged or missing
	bytes   bool    // the segment's bytes are sound
}

// examine reads both objects of a live segment. An error says that their condition cannot be told.
func examine(ctx context.Context, b Bucket, row *metadata.RemoteSegment) (c condition, err error) {
	c.bundle, err = fetchBundle(ctx, b, row)
	if err != nil {
		if !Damaged(ctx, b, row, err) {
			return c, err
		}
		c.problem = err
		c.bundle = nil
	}

	s, err := summarizeBytes(ctx, b, row)
	switch {
	case err != nil && !Damaged(ctx, b, row, err):
		return c, err
	case err != nil:
		c.problem = errors.Join(c.problem, err)
		return c, nil
	}

	// The checksum in the row vouches for the bytes, so the index is wrong.
	c.bytes = true
	if c.bundle != nil && !c.bundle.describes(row, s.Chunks) {
		c.problem = ErrDisagree
		c.bundle = nil
	}
	return c, nil
}

// A segmentCopy is a file with the bytes of a live segment, which have the right checksum.
type segmentCopy struct {
	*vfs.File
	Summary
	source string // where they were found, for people
}

// copySegment finds the bytes of a live segment. errNowhere: nobody has them. Any other error says
// that somebody may have them. left is what the bucket has.
func (m *Manager) copySegment(ctx context.Context, p healable, row *metadata.RemoteSegment,
	left condition) (c *segmentCopy, err error) {
	scratch, err := m.scratchFor(p, row.LogBytes)
	if err != nil {
		return nil, err
	}
	c = &segmentCopy{File: scratch}
	defer func() {
		if err != nil {
			_ = scratch.Close() // it has no name any more
		}
	}()

	if left.bytes {
		c.source = "in the bucket"
		return c, c.fill(row, func(w io.Writer) error { return copyObject(ctx, m.cfg.Bucket, row, w) })
	}

	holders, unsure := p.Holders(ctx, row.BaseOffset)
	for _, id := range holders {
		c.source = fmt.Sprintf("on the disk of broker %d", id)
		err := c.fill(row, func(w io.Writer) error { return p.CopyRecords(ctx, id, row.BaseOffset, row.EndOffset, w) })
		if err == nil {
			return c, nil
		}

		// A log may be damaged there, or have other records after an unclean election. That does
		// not change. But a broker that could not be read may have the right ones.
		var damage *commitlog.CorruptionError
		if !saysDamaged(err) && !errors.As(err, &damage) {
			unsure = errors.Join(unsure, fmt.Errorf("reading what is %s: %w", c.source, err))
		}
	}
	if unsure != nil {
		return nil, unsure
	}
	return nil, errNowhere
}

// scratchFor returns a file for so many bytes on the disk of p's log, which is gone when it is
// closed. It must not fill the disk on which the log goes on.
func (m *Manager) scratchFor(p partition, bytes int64) (*vfs.File, error) {
	if _, free := m.cfg.Space(p.Log().DirPath()); free >= 0 && free < 2*bytes {
		return nil, fmt.Errorf("a copy of %d bytes needs more space than the %d bytes that are free on %s", bytes, free,
			p.Log().DirPath())
	}
	return p.Log().Dir().Scratch()
}

// fill takes in what from writes, and checks that it is the segment of row.
func (c *segmentCopy) fill(row *metadata.RemoteSegment, from func(w io.Writer) error) (err error) {
	counted := &counter{w: io.NewOffsetWriter(c, 0)}
	if err := from(counted); err != nil {
		return err
	}
	if counted.n != row.LogBytes {
		return fmt.Errorf("%w: %d bytes, not %d", ErrDisagree, counted.n, row.LogBytes)
	}
	c.Summary, err = summarizeObject(io.NewSectionReader(c, 0, row.LogBytes), row)
	return err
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

func copyObject(ctx context.Context, b Bucket, row *metadata.RemoteSegment, w io.Writer) error {
	body, err := getLog(ctx, b, row)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	_, err = io.Copy(w, body)
	return err
}

// remakeBundle makes the bundle of the live segment rows[i] from its bytes and from the bundle of
// the segment before. That one has the transactions that were open, the producers, and the leader
// epochs so far.
func (m *Manager) remakeBundle(ctx context.Context, p partition, rows []metadata.RemoteSegment, i int,
	c *segmentCopy) (*Bundle, error) {
	row := &rows[i]
	endsHere := func(g gap) bool { return g.to == row.BaseOffset }
	if mayHaveGaps(p) && slices.ContainsFunc(passedGapsOf(p.Log(), rows), endsHere) {
		return nil, errors.New("the index of the segment before is needed, and uploads have passed that one")
	}

	before := &Bundle{}
	if i > 0 {
		previous := &rows[i-1]
		var err error
		if before, err = fetchBundle(ctx, m.cfg.Bucket, previous); err != nil {
			// Segments are dealt with by offset, so the next pass begins with that one.
			if Damaged(ctx, m.cfg.Bucket, previous, err) {
				m.suspects.add(previous.ID, err)
			}
			return nil, fmt.Errorf("the index of the segment before is needed: %w", err)
		}
	}

	if before.mayLackOpen {
		var err error
		if before.Producers, err = producersBehind(ctx, m.cfg.Bucket, rows[:i]); err != nil {
			return nil, err
		}
	}

	x, err := commitlog.MakeIndexes(c, row.LogBytes, row.BaseOffset, before.Producers, p.Config().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}

	// The bytes tell nothing of a transaction whose records compaction has removed, here or before.
	// All such transactions have ended where the last live segment does (see planOf).
	thinned := !c.Whole || before.mayLackOpen && !isPart(&rows[i-1])
	return &Bundle{Index: x.Index, TimeIndex: x.TimeIndex, TxnIndex: x.TxnIndex, Producers: x.ProducerSnapshot,
		LeaderEpochs: joinEpochs(before.LeaderEpochs, c.Epochs), mayLackOpen: thinned && i < len(rows)-1}, nil
}

// joinEpochs returns the history of two runs of records, the second of which follows the first.
func joinEpochs(first, second []commitlog.EpochEntry) []commitlog.EpochEntry {
	if len(first) > 0 && len(second) > 0 && first[len(first)-1].Epoch == second[0].Epoch {
		second = second[1:]
	}
	return slices.Concat(first, second)
}

// replaceSegment uploads the segment of old again, with the same bytes, and has the new objects
// take the place of the old ones.
func (m *Manager) replaceSegment(ctx context.Context, p partition, epoch int32, old *metadata.RemoteSegment,
	bundle *Bundle, log io.ReaderAt) error {
	src := source{Bundle: *bundle, log: log}
	src.Topic = p.Topic()
	src.Segment = *old
	src.Segment.ID = uuid.Nil
	src.takeProducers(old, bundle)
	if old.Reason == metadata.CopyOfCompacted { // a restore must not add it to another copy
		src.Copy = []uuid.UUID{}
	}

	b, err := build(src)
	if err != nil {
		return err
	}
	return m.publisher.publish(ctx, m.editOf(p, epoch, metadata.CauseRepair, old.ID), b)
}
