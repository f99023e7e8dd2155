package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// laterSegments lists segments that the bucket has of a topic: first what was removed from it, then
// what is live.
type laterSegments struct {
	topic   *metadata.Topic
	live    *postgres.Store
	removed []postgres.Removal
	within  time.Duration // varve.undelete.ms
}

func (l laterSegments) LiveSegments(ctx context.Context, tp metadata.TopicPartition, from int64,
	limit int) (rows []metadata.RemoteSegment, err error) {
	for i := range l.removed {
		if s := &l.removed[i]; s.TopicPartition == tp && s.EndOffset > from && len(rows) < limit {
			rows = append(rows, s.RemoteSegment)
		}
	}
	if len(rows) > 0 {
		return rows, nil
	}
	if rows, err = l.live.LiveSegments(ctx, tp, from, limit); err != nil {
		return nil, err
	}
	return rows, l.checkSameCopy(ctx, tp, from, rows)
}

// errOtherCopy says that the live segments of a compacted log do not go on where the removed ones
// end. So they may not tell how the transactions have ended that are open there.
var errOtherCopy = errors.New("the copy of a compacted log does not go on behind the removed records")

// checkSameCopy returns errOtherCopy if the removed segments of tp are of a compacted log, and rows
// are not the next segments of the same copy. rows were live from offset from on before this call.
func (l laterSegments) checkSameCopy(ctx context.Context, tp metadata.TopicPartition, from int64,
	rows []metadata.RemoteSegment) error {
	own := slices.DeleteFunc(slices.Clone(l.removed), func(s postgres.Removal) bool { return s.TopicPartition != tp })
	if !isOfCopy(own) {
		return nil
	}
	if len(rows) > 0 && rows[0].BaseOffset != from || len(rows) == 0 && from < l.originalOf(tp).LogStart {
		return errOtherCopy
	}

	// The leader may have made a new copy since the command began.
	now, err := l.live.Removed(ctx, tp.TopicID, l.within)
	last := own[len(own)-1].ID
	if err == nil && !slices.ContainsFunc(now, func(s postgres.Removal) bool { return s.ID == last && !s.EndsCopy() }) {
		return errOtherCopy
	}
	return err
}

// originalOf returns where the copies of a partition come from.
func (l laterSegments) originalOf(tp metadata.TopicPartition) tiering.Original {
	return tiering.Original{Later: l, LogStart: l.topic.Partitions[tp.Partition].LogStartOffset}
}

// checkEnds returns why the partitions of a topic that is made of copies cannot end there.
func checkEnds(ctx context.Context, bucket tiering.Bucket, copies []metadata.SegmentCopy, later laterSegments) error {
	return eachLast(ctx, copies, func(ctx context.Context, c *metadata.SegmentCopy) error {
		_, err := tiering.FindEnds(ctx, bucket, &c.From, later.originalOf(c.From.TopicPartition))

		// If it is lost, the one before it will be the last one.
		if tiering.IsLost(err) || errors.Is(err, errOtherCopy) {
			return nil
		}
		return err
	})
}

// endPartitions makes the last copies of all partitions the ends of their logs. It names the
// transactions of which nobody knows how they ended.
func (r *recordsRestore) endPartitions(ctx context.Context, bucket tiering.Bucket, copies []metadata.SegmentCopy,
	later laterSegments) error {
	var saying sync.Mutex
	return eachLast(ctx, copies, func(ctx context.Context, c *metadata.SegmentCopy) error {
		tp := c.From.TopicPartition
		ends, err := tiering.FindEnds(ctx, bucket, &c.From, later.originalOf(tp))
		why := "their ends were removed before they came to the bucket"
		if errors.Is(err, errOtherCopy) {
			ends, err = tiering.AbortOpen(ctx, bucket, originalsOf(copies, tp))
			why = "the copy of the compacted log that had their ends is gone, or never got them"
		}
		if err != nil {
			return err
		}
		if ends.Unknown >= 0 {
			saying.Lock()
			r.say("partition %d: transactions from offset %d on count as aborted, because %s. "+
				"Consumers with isolation.level=read_uncommitted see their records", tp.Partition, ends.Unknown, why)
			saying.Unlock()
		}
		c.To, err = r.publisher.EndCopies(ctx, *c, ends)
		return err
	})
}

// originalsOf returns the segments of tp of which copies are made.
func originalsOf(copies []metadata.SegmentCopy, tp metadata.TopicPartition) (rows []metadata.RemoteSegment) {
	for i := range copies {
		if copies[i].From.TopicPartition == tp {
			rows = append(rows, copies[i].From)
		}
	}
	return rows
}

// eachLast calls do for the last copy of each partition, for several at a time. copies are in the
// order of partitions and offsets.
func eachLast(ctx context.Context, copies []metadata.SegmentCopy,
	do func(ctx context.Context, c *metadata.SegmentCopy) error) error {
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(copyConcurrency)
	for i := range copies {
		tp := copies[i].From.TopicPartition
		if i+1 < len(copies) && copies[i+1].From.TopicPartition == tp {
			continue
		}

		work.Go(func() error {
			err := do(ctx, &copies[i])
			if errors.Is(err, tiering.ErrUndecided) {
				return fmt.Errorf("partition %d: %w. Repeat the command later: a smaller varve.upload.max.age.ms "+
					"of the topic brings its newest records there sooner", tp.Partition, err)
			}
			return err
		})
	}
	return work.Wait()
}
