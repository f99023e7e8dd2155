package topiccopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
)

const checkpointInterval = 5 * time.Second

// A copier copies one partition.
type copier struct {
	Options
	from, to kafkaops.Reader

	next     int64            // in the source: all below is copied
	at       int64            // in the target: where that record belongs
	end      int64            // of the target before this run
	existing kafkaops.Fetched // records of the target from at on
	removed  int64            // offsets that the source has lost before they were read
	copied   int64
	saved    time.Time
}

func (c *copier) run(ctx context.Context, checkpoint kadm.Offset) error {
	all, allErr := c.from.LogRange(ctx, false)
	source, sourceErr := c.from.LogRange(ctx, true)
	target, targetErr := c.to.LogRange(ctx, false)
	if err := cmp.Or(allErr, sourceErr, targetErr); err != nil {
		return err
	}
	c.resume(checkpoint, source, target)
	if c.next > source.End || c.at > c.end {
		return errors.New("a topic ends before the last checkpoint, so it has lost records: copy into a new topic")
	}

	began := c.at
	err := c.copyUpTo(ctx, source.End)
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
	case target.Start > began && c.copied > 0:
		return fmt.Errorf("the target's retention has already removed the copies below offset %d", target.Start)
	case all.End > source.End:
		return fmt.Errorf("offsets %d to %d wait for an open transaction: repeat the command when it has ended",
			source.End, all.End-1)
	}
	return nil
}

// resume finds where to begin in both topics.
func (c *copier) resume(checkpoint kadm.Offset, source, target kafkaops.LogRange) {
	c.next, c.at, c.end = source.Start, target.Start, target.End
	id, text, _ := strings.Cut(checkpoint.Metadata, ":")
	if next, err := strconv.ParseInt(text, 10, 64); err == nil && id == c.from.TopicID.String() {
		c.next, c.at = next, checkpoint.At
	} else if c.Append {
		c.at = c.end
	}
}

func (c *copier) save(ctx context.Context) error {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: c.to.Topic, Partition: c.to.Partition, At: c.at, LeaderEpoch: -1,
		Metadata: fmt.Sprintf("%s:%d", c.from.TopicID, c.next)})
	c.saved = time.Now()
	return c.to.Retry(ctx, func() error {
		return kadm.NewClient(c.to.Client).CommitAllOffsets(ctx, groupPrefix+c.to.Topic, offsets)
	})
}

func (c *copier) copyUpTo(ctx context.Context, end int64) error {
	for c.next < end {
		f, err := c.from.Fetch(ctx, c.next, true)
		if err != nil {
			return err
		}
		if f.Bytes == 0 {
			c.removed += min(f.Next, end) - c.next
		}

		records := slices.DeleteFunc(f.Records, func(r *kgo.Record) bool { return r.Offset >= end })
		missing, err := c.skipExisting(ctx, records)
		if err == nil && len(missing) > 0 {
			err = c.write(ctx, missing)
		}
		if err != nil {
			return err
		}
		c.next = min(f.Next, end)
		c.Progress(len(records))
	}
	return c.save(ctx)
}

// skipExisting returns records without those that an earlier run has written after its last checkpoint.
func (c *copier) skipExisting(ctx context.Context, records []*kgo.Record) (_ []*kgo.Record, err error) {
	for len(records) > 0 && c.at < c.end {
		if len(c.existing.Records) == 0 {
			if c.existing, err = c.to.Fetch(ctx, c.at, true); err != nil {
				return nil, err
			}
		}
		switch there := c.existing.Records; {
		case len(there) > 0 && there[0].Offset == c.at && isCopy(there[0], records[0]):
			c.next, c.at = records[0].Offset+1, c.at+1
			c.existing.Records, records = there[1:], records[1:]
		case c.Append:
			c.at = c.end
		default:
			return nil, fmt.Errorf("offset %d of the target is no copy of offset %d: name a new topic, or add --append",
				c.at, records[0].Offset)
		}
	}
	return records, nil
}

func isCopy(a, b *kgo.Record) bool {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	return same(a.Key, b.Key) && same(a.Value, b.Value) && a.Timestamp.Equal(b.Timestamp) && slices.EqualFunc(
		a.Headers, b.Headers, func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && same(a.Value, b.Value) })
}

// write appends copies of records, and stops at the first that fails. A run's first write follows a checkpoint.
func (c *copier) write(ctx context.Context, records []*kgo.Record) error {
	if time.Since(c.saved) > checkpointInterval {
		if err := c.save(ctx); err != nil {
			return err
		}
	}
	failed, err := kafkaops.SendFitting(records, func(part []*kgo.Record) error { return c.send(ctx, part) })
	if err != nil {
		return fmt.Errorf("stopped at offset %d: %w", failed.Offset, err)
	}
	return nil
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
	if base != c.at {
		return fmt.Errorf("its copy got offset %d instead of %d: another producer writes to the target", base, c.at)
	}
	c.next, c.at = records[len(records)-1].Offset+1, base+int64(len(records))
	return nil
}
