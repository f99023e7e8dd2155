package topiccopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
)

const checkpointInterval = 5 * time.Second

// A copier copies one partition.
type copier struct {
	Options
	partition         int32
	from              reader
	to                topicReader
	checkpoints       *checkpoints
	source            kafkaops.SnapshotConfig
	isTargetCompacted bool
	keepsNewer        bool // the target is compacted, and has had other producers since a start offset

	began      checkpoint // of this run
	resumes    bool       // began is that of an earlier run
	snapshot   *kafkaops.Snapshot
	rewritten  map[digest]bool  // see window
	next       int64            // in the source: all below is copied
	at         int64            // in the target: where that record belongs
	end        int64            // of the target before this run
	existing   kafkaops.Fetched // records of the target from at on
	removed    int64            // offsets that the source has lost before they were read
	copied     int64
	superseded int64
	saved      time.Time
}

// A filter returns records without those that the target has already.
type filter func(context.Context, []*kgo.Record) ([]*kgo.Record, error)

func (c *copier) result(err error) Partition {
	p := Partition{Partition: c.partition, Copied: c.copied, Superseded: c.superseded}
	if c.File == nil {
		p.NextOffset = kafkaops.OrNil(c.next)
	}
	if err != nil {
		p.Error = err.Error()
	}
	return p
}

// lastCheckpoint returns that of an earlier run, if it has copied all from this run's start up to there.
func (c *copier) lastCheckpoint(source kafkaops.LogRange) (last checkpoint, ok bool) {
	last, ok = c.checkpoints.last[c.partition]
	if start, isGiven := c.StartOffsets[c.partition]; isGiven {
		return last, ok && last.First <= start && start <= last.Next
	}
	return last, ok && last.First <= source.Start
}

// checkStartOffset returns an error if the source lacks the partition's start offset, and no run has copied it.
func (c *copier) checkStartOffset(ctx context.Context) error {
	start, isGiven := c.StartOffsets[c.partition]
	if !isGiven {
		return nil
	}
	source, err := c.from.LogRange(ctx, false)
	if err != nil {
		return err
	}
	if _, resumes := c.lastCheckpoint(source); resumes {
		return nil
	}
	return checkStart(c.partition, start, source, c.source.Compaction)
}

func (c *copier) run(ctx context.Context) error {
	all, allErr := c.from.LogRange(ctx, false)
	source, sourceErr := c.from.LogRange(ctx, true)
	target, targetErr := c.to.LogRange(ctx, false)
	if err := cmp.Or(allErr, sourceErr, targetErr); err != nil {
		return err
	}

	c.began, c.resumes = c.beginning(source, target)
	c.next, c.at, c.end = c.began.Next, c.began.at, target.End
	if c.next > all.End || c.at > c.end {
		return errors.New("a topic ends before the last checkpoint, so it has lost records: copy into a new topic")
	}
	if c.Append {
		c.at = c.end
	}

	c.beginSnapshot(ctx, source)
	if c.at < c.end && (c.isTargetCompacted || c.source.Compaction.IsKnown()) {
		if err := c.findPlace(ctx, source.End); err != nil {
			return err
		}
	}

	firstCopy := c.at
	err := c.copyAll(ctx, source.End)
	if c.removed > 0 { // a later run could not tell, so no other error may hide this
		err = errors.Join(fmt.Errorf("%d offsets left the source before they were copied", c.removed), err)
	}
	if err != nil {
		return err
	}

	switch target, err = c.to.LogRange(ctx, false); {
	case err != nil:
		return err
	case target.End < c.at || target.End > c.at && !c.Append:
		return fmt.Errorf("the target ends at offset %d, and the copy at %d", target.End, c.at)
	case target.Start > firstCopy && c.copied > 0:
		return fmt.Errorf("the target's retention has already removed the copies below offset %d", target.Start)
	case all.End > max(source.End, c.next):
		return fmt.Errorf("offsets %d to %d wait for an open transaction: repeat the command when it has ended",
			c.next, all.End-1)
	}
	return nil
}

// beginning finds where to begin in both topics.
func (c *copier) beginning(source, target kafkaops.LogRange) (_ checkpoint, resumes bool) {
	last, resumes := c.lastCheckpoint(source)
	importsAgain := c.File != nil && last.at <= target.Start // the target has removed all that it got
	if resumes && !importsAgain {
		return last, true
	}

	start, isGiven := c.StartOffsets[c.partition]
	if !isGiven {
		start = source.Start
	}
	fresh := checkpoint{Range: Range{First: start, Next: start}, at: target.Start, shared: min(start, target.End)}
	if c.Append {
		fresh.at = target.End
	}
	return fresh, false
}

func (c *copier) save(ctx context.Context) error {
	now := c.began
	now.Next, now.at = c.next, c.at
	now.isCompacted, now.resumption = c.source.Compaction.IsKnown(), c.snapshot.Resumption()
	c.saved = time.Now()
	return c.to.Retry(ctx, func() error { return c.checkpoints.save(ctx, c.partition, now) })
}

// copyAll copies up to end, and further if compaction of the source calls for it.
func (c *copier) copyAll(ctx context.Context, end int64) (err error) {
	for {
		if c.Append {
			err = c.appendUpTo(ctx, end)
		} else {
			err = c.copyUpTo(ctx, end, c.skipExisting)
		}
		if err != nil {
			return err
		}

		end, err = c.snapshot.Extend(ctx, c.next)
		if err != nil || end == c.next {
			doubt := c.explainDoubt(err)
			return errors.Join(doubt, c.save(ctx))
		}
	}
}

func (c *copier) copyUpTo(ctx context.Context, end int64, skip filter) error {
	for c.next < end {
		f, err := c.from.Fetch(ctx, c.next, true)
		if err != nil {
			return err
		}
		f = f.Below(end)
		if f.Bytes == 0 {
			c.removed += f.Next - c.next
			c.snapshot.NoteRemoval()
		}
		c.snapshot.Take(f) // before a checkpoint passes a gap

		missing, err := skip(ctx, f.Records)
		if err == nil && len(missing) > 0 {
			err = c.write(ctx, missing)
		}
		if err != nil {
			return err
		}
		c.next = f.Next
		c.Progress(len(f.Records))
	}
	return nil
}

// skipExisting is the filter for a target that has only copies: those that an earlier run has written after its last
// checkpoint. It needs both topics whole: see findPlace.
func (c *copier) skipExisting(ctx context.Context, records []*kgo.Record) (_ []*kgo.Record, err error) {
	for len(records) > 0 && c.at < c.end {
		if len(c.existing.Records) == 0 {
			if c.existing, err = c.to.Fetch(ctx, c.at, true); err != nil {
				return nil, err
			}
		}

		there := c.existing.Records
		if len(there) == 0 || there[0].Offset != c.at || !isCopy(there[0], records[0]) {
			return nil, c.noCopy(c.at, records[0].Offset)
		}
		c.next, c.at = records[0].Offset+1, c.at+1
		c.existing.Records, records = there[1:], records[1:]
	}
	return records, nil
}

// noCopy says that an offset of the target does not have the record at an offset of the source.
func (c *copier) noCopy(at, next int64) error {
	return fmt.Errorf("offset %d of the target is no copy of %s: name a new topic, or add --append", at,
		c.from.label(next))
}

func isCopy(a, b *kgo.Record) bool {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	return same(a.Key, b.Key) && same(a.Value, b.Value) && a.Timestamp.Equal(b.Timestamp) && slices.EqualFunc(
		a.Headers, b.Headers, func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && same(a.Value, b.Value) })
}

// write appends copies of records, and stops at the first that fails. A run's first write follows a checkpoint.
func (c *copier) write(ctx context.Context, records []*kgo.Record) error {
	c.next = records[0].Offset
	if time.Since(c.saved) > checkpointInterval {
		if err := c.save(ctx); err != nil {
			return err
		}
	}

	garbled := slices.IndexFunc(records, func(r *kgo.Record) bool { return checkTimestamp(r) != nil })
	if garbled < 0 {
		return c.sendFitting(ctx, records)
	}
	if garbled > 0 {
		if err := c.sendFitting(ctx, records[:garbled]); err != nil {
			return err
		}
	}
	return checkTimestamp(records[garbled])
}

func (c *copier) sendFitting(ctx context.Context, records []*kgo.Record) error {
	failed, err := kafkaops.SendFitting(records, func(part []*kgo.Record) error { return c.send(ctx, part) })
	switch {
	case errors.Is(err, kerr.MessageTooLarge):
		return fmt.Errorf("stopped at %s: MESSAGE_TOO_LARGE: raise the target's %s to %d, and repeat the command",
			c.from.label(failed.Offset), maxMessageBytes, BatchBytes(failed))
	case err != nil:
		return fmt.Errorf("stopped at %s: %w", c.from.label(failed.Offset), err)
	}
	return nil
}

// BatchBytes bounds the size of a batch with only r, also if compression makes it grow.
func BatchBytes(r *kgo.Record) int {
	const batchOverhead, headerOverhead = 128, 10
	n := batchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n + n/1000
}

// send appends one batch, as an idempotent producer.
func (c *copier) send(ctx context.Context, records []*kgo.Record) (err error) {
	b := record.NewBuilder()
	b.Codec, b.BaseSequence = record.Zstd, int32(c.copied&math.MaxInt32)
	if b.ProducerID, b.ProducerEpoch, err = c.to.Client.ProducerID(ctx); err != nil {
		return err
	}
	for _, r := range records {
		kafkaops.AddCopy(b, r, r.Timestamp)
	}
	batch := b.Build()

	var base int64
	err = c.to.Retry(ctx, func() (err error) {
		base, err = kafkaops.Append(ctx, c.to.Client.Broker(int(c.to.Leader)), c.to.PartitionInfo, batch)
		return err
	})
	if err != nil {
		return err
	}
	c.copied += int64(len(records))

	if c.Append && base > c.at {
		err = c.checkOnlyRun(ctx, records[0], base)
	} else if base != c.at {
		err = fmt.Errorf("its copy got offset %d instead of %d: another producer writes to the target", base, c.at)
	}
	if err != nil {
		return err
	}
	c.next, c.at = records[len(records)-1].Offset+1, base+int64(len(records))
	return nil
}
