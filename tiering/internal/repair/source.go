package repair

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/inventory/tombstone"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// A clone follows the merges of its source. It adopts a result of which it has all inputs, which copies nothing. Other
// inputs it copies to its own bucket, from the result if the source has deleted them.
//
// It cannot follow compaction: a result lacks records in favour of some that the clone may not have. So it copies the
// segments of a compacted partition at once, while the source still keeps them.

// sourceIntervals is how many retention intervals lie between two listings of the source: four hours by default, while
// the source keeps inputs for a day.
const sourceIntervals = 48

// A sourceCheck is the last comparison of a partition with the source.
type sourceCheck struct {
	epoch int32
	next  time.Time
	// listed has the partitions of the source whose objects it reads; a fork reads those of other topics. It is nil
	// after a failure.
	listed map[metadata.TopicPartition]listedRange
}

// A listedRange is the checksum of the source's segments that begin below end.
type listedRange struct {
	end int64
	sum uint64
}

// followSource compares the partitions that are due, or have a damaged segment, with the source. Its failures make no
// partition back off, which would hold up repairs.
func (r *Repairer) followSource(ctx context.Context, round *jobs.Round[metadata.TopicPartition]) error {
	if r.Bucket.Source() == nil {
		return nil
	}
	if r.sourceChecks == nil {
		r.sourceChecks = map[metadata.TopicPartition]sourceCheck{}
	}
	maps.DeleteFunc(r.sourceChecks, func(tp metadata.TopicPartition, _ sourceCheck) bool { return !r.Leads(tp) })
	damaged := map[metadata.TopicPartition]bool{}
	failure := manifest.EachDamaged(ctx, r.Config.Ledger, func(row *metadata.RemoteSegment) {
		damaged[row.TopicPartition] = true
	})

	r.Config.Partitions.Each(func(p *replica.Partition) {
		last, epoch, now := r.sourceChecks[p.Key()], p.LeaderEpoch(), r.Now()
		if last.epoch != epoch {
			last = sourceCheck{}
		}
		if !p.Leading() || !p.Config().InBucket() || now.Before(last.next) && !damaged[p.Key()] {
			return
		}
		round.Do(ctx, p.Key(), epoch, func() error {
			f := follower{Repairer: r, p: p, epoch: epoch, now: now, listings: map[metadata.TopicPartition]listings{}}
			listed, err := f.follow(ctx, last.listed)
			check := sourceCheck{epoch, now.Add(sourceIntervals * r.Config.RetentionInterval), listed}
			if err != nil {
				check = sourceCheck{epoch: epoch, next: now.Add(r.Config.RetentionInterval)}
			}
			if err != nil && ctx.Err() == nil && !tier.Overtaken(p, epoch, err) {
				failure = fmt.Errorf("following the source's merges of %s-%d: %w", p.Topic(), p.Key().Partition, err)
			}
			r.sourceChecks[p.Key()] = check
			return nil
		})
	})
	if failure != nil && ctx.Err() == nil {
		r.Metrics.Errors.WithLabelValues("heal").Inc()
		r.Log.Warn("a clone has not followed the merges of its source yet, will be tried again", "error", failure)
	}
	return failure
}

// A follower compares one partition with the source, once.
type follower struct {
	*Repairer
	p        *replica.Partition
	epoch    int32
	now      time.Time
	listings map[metadata.TopicPartition]listings
}

type listings struct{ own, source segment.Listing }

// follow replaces the segments that the source has merged. It reads no rows while the source's listings are as in last.
func (f *follower) follow(ctx context.Context,
	last map[metadata.TopicPartition]listedRange) (map[metadata.TopicPartition]listedRange, error) {
	unchanged := last != nil
	for tp, was := range last {
		l, err := segment.List(ctx, f.Bucket.Source(), tp, 0, was.end)
		if err != nil {
			return nil, err
		}
		unchanged = unchanged && f.checksum(l, was.end) == was.sum
	}
	if unchanged {
		return last, nil
	}

	var failure error // of one segment, which does not hold up the others
	var adoptedEnd int64
	listed := map[metadata.TopicPartition]listedRange{}
	for row, err := range f.Catalog.Scan(ctx, f.p.Key(), 0) {
		if err != nil {
			return nil, err
		}
		tp := row.Objects().TopicPartition
		l, err := f.list(ctx, tp)
		if err != nil {
			return nil, err
		}
		if l.own.Has(row.Objects()) {
			continue
		}
		if f.p.Config().CompactsInBucket() {
			failure = cmp.Or(failure, f.copyRow(ctx, &row))
			continue
		}
		if row.IsOfCopy() {
			continue
		}
		listed[tp] = listedRange{end: row.EndOffset}
		if row.EndOffset > adoptedEnd {
			adoptedEnd, err = f.followRow(ctx, &row, l)
			failure = cmp.Or(failure, err)
		}
	}
	for tp, is := range listed {
		listed[tp] = listedRange{is.end, f.checksum(f.listings[tp].source, is.end)}
	}
	return listed, failure
}

func (f *follower) list(ctx context.Context, tp metadata.TopicPartition) (l listings, err error) {
	if known, ok := f.listings[tp]; ok {
		return known, nil
	}
	if l.own, err = segment.List(ctx, f.Bucket, tp, 0, math.MaxInt64); err == nil {
		l.source, err = segment.List(ctx, f.Bucket.Source(), tp, 0, math.MaxInt64)
	}
	f.listings[tp] = l
	return l, err
}

func (f *follower) checksum(l segment.Listing, end int64) uint64 {
	h := fnv.New64a()
	for i := 0; i < len(l) && l[i].BaseOffset < end; i++ {
		fmt.Fprint(h, l[i].ID, f.isCommitted(&l[i]))
	}
	return h.Sum64()
}

// isCommitted reports whether a running source would have deleted a listed segment by now, had its commit failed.
func (f *follower) isCommitted(s *metadata.RemoteSegment) bool {
	return f.now.Sub(s.ChangedAt) > tier.IntentGrace+time.Hour
}

// copyRow gives a segment of a compacted partition objects of its own.
func (f *follower) copyRow(ctx context.Context, row *metadata.RemoteSegment) error {
	if err := f.reupload(ctx, f.p, f.epoch, row, true); err != nil {
		return err
	}
	live, err := f.Config.Manifest.LiveSegments(ctx, f.p.Key(), row.BaseOffset, 1)
	if err != nil || len(live) > 0 && live[0].ID == row.ID {
		return err
	}

	// The source's objects may outlast the tombstones of their values here.
	return f.PutTombstone(ctx, tombstone.Of(row))
}

// followRow replaces a segment of the source if that has merged or compacted it. It returns the end of a result that it
// has adopted.
func (f *follower) followRow(ctx context.Context, row *metadata.RemoteSegment, l listings) (int64, error) {
	deleted, replaced := !l.source.Has(row.Objects()), false
	for _, other := range l.source.Others(row, row.BaseOffset) {
		if !deleted && (other.EndOffset < row.EndOffset || !f.isCommitted(&other)) {
			continue
		}
		b, err := segment.Describe(ctx, f.Bucket.Source(), other)
		if segment.SaysDamaged(err) {
			continue
		}
		if err != nil {
			return 0, err
		}
		if !deleted && !isMadeOf(b, row) {
			continue
		}
		replaced = true
		isWithin := b.Segment.CompactedTo <= f.p.Log().RemoteCompacted()
		if row.Shares == nil && other.BaseOffset == row.BaseOffset && b.Copy == nil && isWithin {
			if adopted, err := f.adopt(ctx, b.Segment, l.own); adopted || err != nil {
				return other.EndOffset, err
			}
		}
	}
	if !replaced || f.p.Config().RemoteCopyDisabled {
		return 0, nil
	}
	return 0, f.reupload(ctx, f.p, f.epoch, row, true)
}

// isMadeOf reports whether a merge or a pass of compaction has put b in the place of row.
func isMadeOf(b *segment.Bundle, row *metadata.RemoteSegment) bool {
	l := b.Lineage
	return l != nil && (l.Cause == metadata.CauseMerge || l.Cause == metadata.CauseCompaction) &&
		slices.Contains(l.Replaces, row.Objects().ID)
}

// adopt puts a segment of the source in the place of the source's segments that have the same offsets and bytes.
func (f *follower) adopt(ctx context.Context, merged metadata.RemoteSegment, own segment.Listing) (bool, error) {
	var inputs []metadata.RemoteSegment
	for row, err := range f.Catalog.Scan(ctx, f.p.Key(), merged.BaseOffset) {
		if err != nil || own.Has(&row) || row.IsOfCopy() || segment.IsWithdrawn(&row) {
			return false, err
		}
		if inputs = append(inputs, row); row.EndOffset >= merged.EndOffset {
			break
		}
	}
	if merged.BaseOffset < f.p.Offsets().LogStart || !segment.IsJoinOf(&merged, inputs) {
		return false, nil
	}

	edit := f.EditOf(f.p, f.epoch, metadata.CauseMerge, manifest.IDsOf(inputs)...)
	edit.Add = []metadata.RemoteSegment{merged}
	defer f.Catalog.Forget(f.p.Key())
	return f.Store.AdoptMerged(ctx, edit)
}

// copyMerged fills c from the segments into which the source has merged row.
func (r *Repairer) copyMerged(ctx context.Context, c *segmentCopy, row *metadata.RemoteSegment) error {
	c.source = "in a segment that the clone's source has merged"
	_, err := segment.ExtractTo(ctx, r.Bucket.Source(), row, func() io.Writer { return io.NewOffsetWriter(c, 0) })
	if err == nil {
		err = c.summarize(row, row.LogBytes)
	}
	return err
}
