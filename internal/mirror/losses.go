package mirror

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/store/losses"
)

// This file has what a cursor does about records that the source has removed before they were copied.

const (
	lossTimeout = time.Second // other partitions wait

	// maxUnwatched is for how long fetches can fail before a topic's deletion, without a report of a possible loss.
	maxUnwatched = 3 * reportInterval
)

// recordLoss stores that the copy lacks offsets from first on. end is nil if it is unknown. A standby is meant to lose
// what its source removes.
func (c *cursor) recordLoss(ctx context.Context, cause losses.Cause, first int64, end *int64) error {
	if c.followDeletes {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	tp := c.partition.Key()
	return c.cfg.Store.RecordLosses(ctx, losses.Loss{TopicID: tp.TopicID, Partition: tp.Partition, LeaderEpoch: -1,
		First: first, End: end, Cause: cause})
}

// checkDeletion stores what the copy lacks of a topic that its source has deleted. It can be repeated.
func (c *cursor) checkDeletion(now time.Time) error {
	if c.deletionChecked {
		return nil
	}
	defer c.publish()

	// Release 0.4.0 did not note when it found a topic deleted, which may be long ago.
	if c.GoneAt.IsZero() && c.topic.Deferred != nil {
		c.GoneAt = now
	}
	wasUnwatched := !c.GoneAt.IsZero() && (!c.Fetching || c.GoneAt.Sub(c.Seen) > maxUnwatched)

	var err error
	end := c.partition.Offsets().End - int64(c.Aborted)
	if c.SourceEnd > end {
		err = c.recordLoss(c.ctx, losses.SourceDeleted, end, new(c.SourceEnd))
	} else if wasUnwatched {
		err = c.recordLoss(c.ctx, losses.SourceDeleted, end, nil)
	}
	c.deletionChecked = err == nil
	return err
}

// isArchive reports whether the copy keeps every record. Otherwise it stands for the source's state.
func (c *cursor) isArchive() bool { return !c.followDeletes && !c.partition.Config().CleanupCompact }

// acceptCompacted is called before a run is appended that begins at offset from, and that compaction has thinned.
func (c *cursor) acceptCompacted(ctx context.Context, from int64, r run, now time.Time) error {
	isOverdue := c.mayLackTombstones(c.topic.TombstonesMs, now)

	// A key would come back. And without its marker, a transaction would stay open, or be decided by the next one.
	_, isOpen := c.partition.Log().FirstUnstable()
	if isOverdue && !c.isArchive() && (isOpen || c.partition.Config().CleanupCompact) {
		return diverged("the source has compacted offsets from %d on, and may have removed tombstones there: raise "+
			"its delete.retention.ms", c.end)
	}

	owedFrom := c.owedFrom()
	isLoss := r.thinnedEnd > owedFrom

	// One response is consistent in itself, so the first one cannot lack a tombstone for a value that it has. If the
	// source no longer compacts, it is unknown for how long it kept tombstones.
	isFirst := c.partition.Log().LogStart() == c.end
	if !isFirst && (isOverdue || isLoss && c.topic.TombstonesMs < 0) {
		if err := c.markTombstonesInDoubt(ctx); err != nil {
			return err
		}
	}

	if !isLoss || r.thinnedEnd <= c.compactionLossEnd {
		return nil
	}

	// One loss covers all that the source has now, so that a long backlog is not reported fetch by fetch.
	first, end := max(from, owedFrom, c.compactionLossEnd), max(c.SourceEnd, r.thinnedEnd)
	if err := c.recordLoss(ctx, losses.SourceCompaction, first, &end); err != nil {
		return err
	}
	c.compactionLossEnd = end
	return nil
}

// owedFrom returns the offset from which a record is a loss if the source has compacted it away. What it had compacted
// before a user asked for the topic is none.
func (c *cursor) owedFrom() int64 {
	partition := int(c.partition.Key().Partition)
	switch {
	case partition < len(c.topic.OldEnds):
		return min(c.FirstEnd, c.topic.OldEnds[partition])
	case partition < c.topic.Initial, c.topic.Deferred == nil: // release 0.4.0 did not note Initial
		return c.FirstEnd
	}
	return 0
}

// markTombstonesInDoubt stores MayLackTombstones. That must come before the append, which no later leader judges again.
func (c *cursor) markTombstonesInDoubt(ctx context.Context) error {
	if c.MayLackTombstones {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	marked := c.Checkpoint
	marked.MayLackTombstones = true
	if err := c.cfg.Store.SaveCheckpoints(ctx, mirrorstate.Checkpoints{c.partition.Key(): marked}); err != nil {
		return err
	}

	c.MayLackTombstones = true
	c.publish()
	return nil
}

// abortUnmarked aborts the open transactions whose markers compaction may have removed. whole is a response that
// continues the log. It returns the batches that can be appended now, which may be none.
//
// A marker goes only after all batches of its transaction. So an aborted transaction has no record that the source
// still serves, and the copy has the source's latest values. The earlier values stay for read_uncommitted.
func (c *cursor) abortUnmarked(ctx context.Context, broker kmsg.Requestor, whole []byte) ([]byte, error) {
	dense, gapEnd := splitAtGap(whole, c.end)
	if len(dense) == len(whole) {
		return whole, nil
	}

	var unmarked []commitlog.TxnEnd
	first := int64(math.MaxInt64)
	for _, txn := range c.openTransactions() {
		if hasBatchOf(dense, txn.ProducerID, math.MaxInt64) {
			continue
		}
		kept, err := c.sourceKeeps(ctx, broker, txn)
		if err != nil {
			return nil, err
		}
		if !kept {
			unmarked = append(unmarked, txn)
			first = min(first, txn.FirstOffset)
		}
	}

	switch {
	case len(unmarked) == 0:
		return whole, nil
	case len(dense) > 0:
		return dense, nil // the next response begins with the gap
	case int64(len(unmarked)) > gapEnd-c.end:
		return nil, diverged("the source has compacted offsets %s, which cannot hold the markers of %s",
			textfmt.OffsetRange(c.end, gapEnd), textfmt.Count(len(unmarked), "open transaction"))
	}

	if err := c.recordLoss(ctx, losses.SourceCompaction, first, &gapEnd); err != nil {
		return nil, err
	}
	if err := c.markTombstonesInDoubt(ctx); err != nil {
		return nil, err
	}
	if err := c.write(nil, unmarked); err != nil {
		return nil, err
	}
	c.end += int64(len(unmarked))
	c.next = c.end
	return nil, nil
}

// splitAtGap returns the batches that continue at offset next, up to the first place from which a marker may have been
// removed: missing offsets, or control batches without a record. gapEnd is where that place ends.
func splitAtGap(whole []byte, next int64) (dense []byte, gapEnd int64) {
	isInGap := false
	for b := range eachBatch(whole) {
		isEmptyMarker := b.Control() && b.Count() == 0
		isInGap = isInGap || isEmptyMarker || b.BaseOffset() > next
		if isInGap && !isEmptyMarker {
			return dense, b.BaseOffset()
		}

		next = b.LastOffset() + 1
		if !isInGap {
			dense = whole[:len(dense)+len(b)]
		}
	}
	return dense, next
}

func hasBatchOf(whole []byte, producer, below int64) bool {
	return slices.ContainsFunc(slices.Collect(eachBatch(whole)), func(b record.Batch) bool {
		return b.ProducerID() == producer && b.Transactional() && b.BaseOffset() < below
	})
}

// sourceKeeps reports whether the source still has a batch that the copy has of an open transaction.
func (c *cursor) sourceKeeps(ctx context.Context, broker kmsg.Requestor, txn commitlog.TxnEnd) (bool, error) {
	partition := kafkaops.PartitionInfo{TopicID: c.source.Topic.ID,
		PartitionName: kafkaops.PartitionName{Topic: c.source.Topic.Name, Partition: c.source.Number}}

	for next := max(txn.FirstOffset, c.SourceStart); next < c.end; {
		resp, err := kafkaops.FetchBatches(ctx, broker, partition,
			kafkaops.FetchOptions{Offset: next, MaxBytes: compareBytes})
		if err != nil {
			return false, err
		}
		if hasBatchOf(resp.RecordBatches, txn.ProducerID, c.end) {
			return true, nil
		}

		asked := next
		for b := range eachBatch(resp.RecordBatches) {
			next = max(next, b.LastOffset()+1)
		}
		if next == asked {
			return false, kafkaops.ErrNoRecords
		}
	}
	return false, nil
}
