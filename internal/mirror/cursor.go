package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/fetch"
	"varve/internal/base/diskspace"
	"varve/internal/base/textfmt"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/store/losses"
	"varve/replica"
)

const (
	unassigned     = -1
	maxUncommitted = 32 << 20 // bytes of a partition, so that its followers stay in sync
	compareBytes   = 1 << 20
)

// A cursor copies one partition, in one leader epoch and state. It belongs to the fetcher that owner names, or else to
// its link's goroutine.
type cursor struct {
	*Copier
	topic         *mirrorstate.Topic
	partition     *replica.Partition
	epoch         int32
	followDeletes bool

	owner    atomic.Int32
	report   atomic.Pointer[mirrorstate.Checkpoint]
	diverged atomic.Pointer[divergence]
	saved    mirrorstate.Checkpoint // belongs to the Copier's job

	progress
	source    *kafkasource.Partition
	checked   bool  // next and end are set for this source
	next, end int64 // what to fetch, and the log's end; batches between them are compared
	near      int32 // the replica that the source's leader recommends
	resumeAt  time.Time
	backoff   time.Duration

	compactionLossEnd int64 // below it, a stored loss covers what the source has compacted
	deletionChecked   bool  // checkDeletion has succeeded
}

func (c *cursor) publish() {
	if old := c.report.Load(); old == nil || *old != c.Checkpoint {
		c.report.Store(new(c.Checkpoint))
	}
}

// release hands c back, which then begins with the source's metadata. err may be nil.
func (c *cursor) release(err error) {
	if c.backoff = min(max(2*c.backoff, tick), reportInterval); err == nil {
		c.Problem, c.backoff = "", reportInterval
	} else if c.backoff >= time.Second { // elections are no problems
		c.Problem = ProblemOf(err)
	}
	if d, ok := errors.AsType[divergence](err); ok {
		c.diverged.Store(&d)
	}
	c.checked, c.near, c.resumeAt = false, unassigned, time.Now().Add(c.backoff)
	c.publish()
	c.owner.Store(unassigned)
}

// begin takes in the source's bounds.
func (c *cursor) begin(now time.Time) error {
	s, o := c.source, c.partition.Offsets()
	if s.Err != nil {
		return s.Err
	}

	// A copy that compacts has stopped wherever it might have missed a tombstone.
	if o.LogStart == o.End || c.partition.Config().CleanupCompact {
		c.TombstonesChecked = true
	}

	c.end, c.SourceEpoch = o.End, s.Epoch
	c.next = max(c.rewind(o.LogStart, o.End, now), s.Start)
	if c.observe(s.Start, s.End, now); s.End < c.end && c.isActive() {
		return diverged("the source ends at offset %d, and the copy at %d", s.End, c.end)
	}
	return nil
}

func (c *cursor) isActive() bool {
	return c.topic.State == mirrorstate.Following || c.topic.State == mirrorstate.Stopping
}

// settle publishes what is committed, and reports whether to fetch.
func (c *cursor) settle(now time.Time) bool {
	defer c.publish()

	highWatermark := c.partition.Offsets().HighWatermark
	allCommitted := highWatermark >= c.end
	comparing := c.next < c.end

	// The comparison has ended before the log's last batch, which the source no longer has. The copy continues
	// at its own end, where the source's leader epoch is unknown.
	if !comparing && c.copied.End < c.end {
		c.copied = kafkasource.Position{End: c.end, Epoch: -1}
	}

	// A checkpoint covers only committed records: the next leader may lack the others.
	c.commit(highWatermark)

	// The comparison reads the log as a consumer does, and so only below the high watermark.
	if comparing {
		return allCommitted
	}

	// After Stopped, a promotion opens the topic for producers, and nothing is fetched again. So every in-sync
	// replica must have the whole log by then, or an election would lose its end.
	if c.topic.State == mirrorstate.Stopping {
		c.Stopped = allCommitted
		c.Problem = ""
		return false
	}

	// A leader that runs too far ahead would have its followers removed from the ISR.
	uncommittedBytes := c.uncommitted[0] + c.uncommitted[1]
	return !now.Before(c.resumeAt) && uncommittedBytes < maxUncommitted
}

// take compares and appends what a fetch from broker has brought.
func (c *cursor) take(ctx context.Context, broker kmsg.Requestor, fetched []byte, now time.Time) error {
	whole, err := kafkasource.WholeBatches(fetched)
	if err == nil && c.next < c.end {
		whole, err = c.compare(ctx, whole)
	}
	if err != nil || c.next < c.end || c.topic.State != mirrorstate.Following {
		return err
	}

	// A source's log may begin within a batch.
	from, isEmpty := c.next, c.partition.Log().LogStart() == c.end
	if len(whole) > 0 {
		from = min(from, record.Batch(whole).BaseOffset())
	} else if c.next == c.end || c.next < c.SourceEnd {
		return nil
	}
	if from < c.end && !isEmpty {
		return diverged("a batch of the source spans offset %d, where the copy ends", c.end)
	}
	if from == c.end && c.isArchive() && c.mayLackTombstones(c.topic.TombstonesMs, now) {
		whole, err = c.abortUnmarked(ctx, broker, whole)
		if err != nil || len(whole) == 0 {
			return err
		}
	}

	r, err := restamp(whole, from, c.epoch)
	if err != nil {
		return err
	} else if r.end.End > max(c.SourceEnd, c.next) {
		return fmt.Errorf("the source sends offset %d, beyond its end", r.end.End-1)
	}
	if isEmpty {
		c.Began = now
	}
	if r.compacted {
		if err := c.acceptCompacted(ctx, from, r, now); err != nil {
			return err
		}
	}
	if from > c.end {
		err = c.skipTo(ctx, from)
	}
	if err != nil || len(r.batches) == 0 {
		return err
	}
	return c.append(r, now)
}

func (c *cursor) write(batches []byte, abort []commitlog.TxnEnd) error {
	w := mirrorstate.Write{Epoch: c.epoch, State: c.topic.State, End: c.end, Batches: batches, Abort: abort}
	if err := c.partition.WriteMirrored(w); err != nil {
		return fmt.Errorf("writing here: %w", err)
	}
	return nil
}

func (c *cursor) append(r run, now time.Time) error {
	if err := c.write(r.batches, nil); err != nil {
		return err
	}
	traffic := c.partition.Traffic()
	traffic.BytesIn.Add(int64(len(r.batches)))
	for b := range eachBatch(r.batches) {
		traffic.MessagesIn.Add(int64(b.Count()))
	}
	c.next, c.end, c.copied, c.Timestamp = r.end.End, r.end.End, r.end, r.timestamp
	if c.uncommitted[1] += len(r.batches); c.partition.Config().Offloads() {
		c.resumeAt = now.Add(diskspace.Of(c.partition.Log().Dir().Path()).Charge(len(r.batches), now))
	}
	return nil
}

func (c *cursor) openTransactions() (open []commitlog.TxnEnd) {
	for _, p := range c.partition.Log().Producers() {
		if p.TxnStartOffset >= 0 {
			open = append(open, commitlog.TxnEnd{ProducerID: p.ProducerID, FirstOffset: p.TxnStartOffset})
		}
	}
	return open
}

// skipTo fills the offsets that the source has deleted. Open transactions may have ended there, and are aborted.
func (c *cursor) skipTo(ctx context.Context, to int64) error {
	open := c.openTransactions()
	if int64(len(open)) > to-c.end || to-c.end > maxGap {
		return diverged("the source has deleted offsets %s, which cannot hold the markers of %s",
			textfmt.OffsetRange(c.end, to), textfmt.Count(len(open), "open transaction"))
	}
	if err := c.recordLoss(ctx, losses.SourceRetention, c.end, &to); err != nil {
		return err
	}

	err := c.write(appendFillers(nil, c.end+int64(len(open)), to, c.epoch), open)
	if err == nil {
		c.end = to
	}
	return err
}

// compare checks the batches that the log has already, and returns the others.
func (c *cursor) compare(ctx context.Context, whole []byte) (rest []byte, err error) {
	var local []byte
	for b := range eachBatch(whole) {
		if b.BaseOffset() >= c.end {
			c.next = c.end
			break
		}
		from := max(c.next, b.BaseOffset())
		for len(local) > 0 && record.Batch(local).LastOffset() < from {
			_, local, _ = record.Split(local) // they are whole
		}
		if err = checkBatch(b); err == nil && len(local) == 0 {
			local, err = c.readLocal(ctx, from)
		}
		if err != nil {
			return nil, err
		} else if b.LastOffset() >= c.end || differ(b, record.Batch(local)) {
			return nil, diverged("the source has other records at offset %d", b.BaseOffset())
		}
		c.next, c.copied, whole = b.LastOffset()+1, positionAfter(b), whole[len(b):]
	}
	return whole, nil
}

// readLocal returns whole batches from disk or bucket, at least one.
func (c *cursor) readLocal(ctx context.Context, offset int64) ([]byte, error) {
	got := c.cfg.Fetch(ctx, &fetch.Request{MaxWait: reportInterval, MinBytes: 1, MaxBytes: compareBytes,
		Partitions: []fetch.PartitionRequest{{TopicPartition: c.partition.Key(), CurrentLeaderEpoch: c.epoch,
			Offset: offset, LastFetchedEpoch: -1, MaxBytes: compareBytes}}})[0]
	defer got.Records.Release()
	batches, err := got.Records.AppendTo(nil)
	if batches = record.Whole(batches); err != nil || len(batches) == 0 {
		return nil, fmt.Errorf("reading offset %d here: %w", offset, cmp.Or(got.Err, err, context.DeadlineExceeded))
	}
	return batches, nil
}

// failOver ends the log without the source. It must be repeated until the report says Stopped.
func (c *cursor) failOver() {
	defer c.publish()
	o := c.partition.Offsets()
	c.end, c.Problem = o.End, ""

	if c.topic.Recreated {
		c.Problem = ProblemOf(c.checkDeletion(time.Now()))
	}
	if c.Problem != "" {
		return
	}

	open := c.openTransactions()
	if len(open) == 0 {
		c.End, c.Stopped = o.End, o.HighWatermark >= o.End
		return
	}

	c.Problem = ProblemOf(c.write(nil, open))
	if c.Problem != "" {
		return
	}
	for _, txn := range open {
		if c.Aborted == 0 || txn.FirstOffset < c.AbortedFrom {
			c.AbortedFrom = txn.FirstOffset
		}
		c.Aborted++
	}
}
