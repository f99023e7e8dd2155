package movein

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/client/kafkasource"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

const (
	// patience is for how long a partition is tried again without that a segment is added.
	patience = 2 * time.Minute
	// retryPause is the time between two tries.
	retryPause = time.Second
)

// A lasting error is not mended by another try.
type lasting struct{ error }

func (e lasting) Unwrap() error { return e.error }

// isLasting reports whether another try would fail as well.
func isLasting(err error) bool {
	var kafka *kerr.Error
	if errors.As(err, &kafka) && !kafka.Retriable && kafka != kerr.OffsetOutOfRange &&
		kafka != kerr.FencedLeaderEpoch {
		return true
	}
	_, evicted := errors.AsType[*tiering.OwnerError](err)
	return evicted || errors.As(err, new(lasting)) ||
		errors.Is(err, errOverdue) || errors.Is(err, postgres.ErrGivenUp)
}

// A partitionCopy is the work of a pass on one partition.
type partitionCopy struct {
	*pass
	topic     *topic
	partition *partition
	failing   time.Time // since when; zero: no try has failed since a segment was added
}

func (c *partitionCopy) key() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: c.topic.id, Partition: c.partition.Number}
}

func (c *partitionCopy) tell(format string, args ...any) {
	c.say("topic %s, partition %d: %s", c.topic.name, c.partition.Number, fmt.Sprintf(format, args...))
}

// run copies the partition up to its last stable offset. After a failure it does what the next run
// would do: it asks both clusters again, and goes on behind the last live segment.
func (c *partitionCopy) run(ctx context.Context) error {
	err := c.try(ctx)
	for err != nil && ctx.Err() == nil && !isLasting(err) {
		if c.failing.IsZero() {
			c.failing = time.Now()
			c.tell("trying again after: %v", err)
		}
		if time.Since(c.failing) > patience || sleep(ctx, retryPause) != nil {
			break
		}
		if err = c.refresh(ctx); err == nil {
			err = c.try(ctx)
		}
	}
	return err
}

// refresh looks up the partition's leader, its bounds and the end of its copy.
func (c *partitionCopy) refresh(ctx context.Context) error {
	p := c.partition
	found, err := c.sourceTopics(ctx, []string{c.topic.name}, anyTopic)
	if err != nil {
		return err
	}
	if len(found) != 1 || found[0].mark != c.topic.mark || int(p.Number) >= len(found[0].partitions) {
		return lasting{errors.New("the topic was deleted in Kafka meanwhile")}
	}
	now := found[0].partitions[p.Number]
	p.Leader, p.Epoch = now.Leader, now.Epoch
	if err := kafkasource.UpdateBounds(ctx, c.source, []*kafkasource.Partition{p.Partition}); err != nil {
		return err
	}
	return c.updateLast(ctx, c.topic, []*partition{p})
}

// try makes one attempt to bring the copy up to date.
func (c *partitionCopy) try(ctx context.Context) error {
	p := c.partition
	if err := c.dropStale(ctx); err != nil {
		return err
	}
	if p.copied() < p.Stable {
		if err := c.copyRest(ctx); err != nil {
			return err
		}
	}
	if c.Finish && p.last != nil && p.Stable == p.End && p.last.EndOffset == p.End {
		return c.checkClosed(ctx)
	}
	return nil
}

// dropStale gives up the copied segments behind which the copy cannot go on.
func (c *partitionCopy) dropStale(ctx context.Context) error {
	p := c.partition
	if p.last != nil && p.last.EndOffset < p.Start {
		c.tell("Kafka has removed the offsets below %d, and the copy had come to %d only: it begins anew", p.Start,
			p.last.EndOffset)
		return c.dropAbove(ctx, 0)
	}

	for p.last != nil {
		same, err := c.stillHas(ctx, p)
		if same || err != nil {
			return err
		}

		// The segments of a compacted log may have tombstones that Kafka has removed by now.
		from := p.last.BaseOffset
		if c.topic.compacted {
			from = 0
		}
		c.tell("Kafka's log was truncated, so the offsets from %d on are copied again", from)
		if err := c.dropAbove(ctx, from); err != nil {
			return err
		}
	}
	return nil
}

// dropAbove gives up the copied segments that end above offset.
func (c *partitionCopy) dropAbove(ctx context.Context, offset int64) error {
	if err := c.Store.DropIncoming(ctx, c.key(), offset); err != nil {
		return err
	}
	return c.updateLast(ctx, c.topic, []*partition{c.partition})
}

// copyRest appends what the copy lacks to a scratch log, and uploads each segment of that.
func (c *partitionCopy) copyRest(ctx context.Context) (err error) {
	p := c.partition
	batches, err := c.fetch(ctx, c.topic.name, p, p.copied())
	if err != nil {
		return err
	}

	log, err := c.scratch.newLog(c.topic.effective, c.Broker)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.scratch.remove(log)) }()
	if err := c.begin(ctx, log, record.Batch(batches)); err != nil {
		return err
	}

	for {
		if err := c.add(log, batches); err != nil {
			return lasting{err}
		}
		if err := c.uploadSealed(ctx, log); err != nil || log.End() >= p.Stable {
			return err
		}
		if batches, err = c.fetch(ctx, c.topic.name, p, log.End()); err != nil {
			return err
		}
	}
}

// begin has an empty log go on where the copy ends. first is the batch that it gets next.
func (c *partitionCopy) begin(ctx context.Context, log *commitlog.Log, first record.Batch) error {
	p := c.partition
	if p.last == nil {
		// After DeleteRecords, Kafka's log may begin in the middle of a batch.
		return log.Reset(min(p.Start, first.BaseOffset()), nil, nil)
	}

	epochs, producers, err := tiering.StateBehind(ctx, c.Bucket, p.last)
	if err != nil {
		return err
	}
	return log.Reset(p.last.EndOffset, epochs, producers)
}

// add appends batches to log, and seals it if they are the last ones of this pass.
func (c *partitionCopy) add(log *commitlog.Log, batches []byte) error {
	before := log.End()
	if err := log.AppendReplicated(batches, math.MaxInt32); err != nil {
		return err
	}
	c.progress.add(log.End()-before, int64(len(batches)))

	if log.End() < c.partition.Stable {
		return nil
	}
	return log.Roll()
}

// uploadSealed moves the sealed segments of log to the bucket.
func (c *partitionCopy) uploadSealed(ctx context.Context, log *commitlog.Log) error {
	for _, s := range log.Segments() {
		if !s.Sealed {
			break
		}
		if err := c.upload(ctx, log, s.BaseOffset); err != nil {
			return err
		}
		if _, _, err := log.DeleteBefore(s.EndOffset); err != nil {
			return err
		}
	}
	return nil
}

// upload takes the sealed segment at base from intent to live.
func (c *partitionCopy) upload(ctx context.Context, log *commitlog.Log, base int64) error {
	sealed, err := log.OpenSealed(base, base)
	if err != nil {
		return err
	}
	defer sealed.Release()

	// The log's last epoch reaches to the segment's end in Kafka, also over a gap that compaction
	// has left there. stillHas relies on that.
	segment, err := tiering.NewIncoming(c.owner.Cluster, c.topic.name, c.key(), max(0, log.LastEpoch()), sealed)
	if err != nil {
		return lasting{err}
	}
	if !segment.Whole && c.topic.isOverdue(time.Now()) {
		return errOverdue
	}

	settings := *c.topic.effective
	settings.TierCompression = settings.TierCompression && c.mayCompress
	settings.KeyFilters = settings.KeyFilters && c.mayFilter
	segment.StoreAs(&settings, log.Dir(), func(cause error) {
		c.tell("a segment is uploaded without compression or without its storage class: %v", cause)
	})
	if err := tiering.NewPublisher(c.Bucket, c.owner).Import(ctx, c.Store, segment); err != nil {
		return err
	}

	c.partition.last = &segment.Row
	c.failing = time.Time{}
	return nil
}

// checkClosed returns an error if a transaction is open at the end of the copy, although Kafka has
// none. No marker would ever come for it, and consumers of committed records would stop there.
func (c *partitionCopy) checkClosed(ctx context.Context) error {
	_, producers, err := tiering.StateBehind(ctx, c.Bucket, c.partition.last)
	if err == nil && len(producers) > 0 {
		return lasting{errors.New("the copy has a transaction without its end: give it up with --discard first")}
	}
	return err
}
