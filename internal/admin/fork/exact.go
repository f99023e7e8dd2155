package fork

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"varve/internal/base/textfmt"
	"varve/metadata"
)

// A segment that was compacted in the bucket lacks records in favour of later ones, up to its CompactedTo. A fork that
// ends earlier takes the segment's inputs, which stay for a while. Without them it is not exact, and is refused.

// listSegments sets p.rows to the segments that have the most records.
func (f *forkRun) listSegments(ctx context.Context, p *forkedPartition) (err error) {
	isFirst := !p.isListed
	p.isListed = true
	p.versions = versions{}
	if p.rows, err = f.forker.Segments(ctx, p.TopicPartition); err != nil {
		return err
	}
	if !f.compactsInBucket || compactedTo(p.rows) == 0 && !p.hasCopy() {
		return nil
	}

	live, held, err := f.Store.LiveAndHeld(ctx, p.TopicPartition)
	if err != nil {
		return err
	}
	if held, err = f.withoutErased(held); err != nil {
		return err
	}
	if isFirst {
		p.removed = idsOf(held)
	}
	boundCopy(live)
	p.versions = versions{live: live, held: held}
	p.rows = p.versions.oldest(p.start)
	return nil
}

// withoutErased leaves out the segments that an erasure could not doom, because a fork shares them. It has doomed
// those that share objects themselves.
func (f *forkRun) withoutErased(held []metadata.RemoteSegment) ([]metadata.RemoteSegment, error) {
	if len(held) == 0 {
		return nil, nil
	}
	isErased, err := f.erased()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(held, func(s metadata.RemoteSegment) bool { return s.Shares == nil && isErased(&s) }), nil
}

// boundCopy sets the CompactedTo of those of rows that are still of a copy: any of them may lack records in favour of
// some in the last.
func boundCopy(rows []metadata.RemoteSegment) {
	var end int64
	for i := range slices.Backward(rows) {
		if rows[i].IsOfCopy() {
			end = max(end, rows[i].EndOffset)
			rows[i].CompactedTo = end
		}
	}
}

// chooseSegments sets p.rows to the segments that a fork which ends at p.end shares, and p.inexact.
func (f *forkRun) chooseSegments(ctx context.Context, p *forkedPartition) (err error) {
	p.inexact = false
	if !p.hasVersions() {
		return nil
	}
	isWhole := func() bool { return compactedTo(within(p.rows, p.start, p.end)) <= p.end }

	p.rows = f.wantedVersions(p)
	if !isWhole() {
		if err := f.takeLater(ctx, p); err != nil {
			return err
		}
		p.rows = f.wantedVersions(p)
	}

	if slices.ContainsFunc(within(p.rows, p.start, p.end), p.wasRemoved) {
		denied := f.AuthorizeRemoved()
		if denied != nil && !f.allowGaps {
			return fmt.Errorf("the fork would have records that compaction has removed: %w. With `allow_gaps` it "+
				"lacks them", denied)
		}
		if denied != nil {
			p.rows = p.versions.live
		}
	}

	if !isWhole() {
		p.inexact = true
		return nil
	}
	p.inexact, err = f.missesMoment(ctx, p)
	return err
}

// wantedVersions returns the segments that have the most records if the fork is to keep them all, as after a
// cleanup.policy that was a mistake. Otherwise it returns the newest ones with the state at p.end.
func (f *forkRun) wantedVersions(p *forkedPartition) []metadata.RemoteSegment {
	if f.compacts {
		return p.versions.upTo(p.start, p.end)
	}
	return p.versions.oldest(p.start)
}

// wasRemoved reports whether row was replaced before the command began. Any reader could have read the others.
func (p *forkedPartition) wasRemoved(row metadata.RemoteSegment) bool { return p.removed[row.ID] }

// hasVersions reports whether p was compacted in the bucket.
func (p *forkedPartition) hasVersions() bool { return len(p.versions.live) > 0 }

// missesMoment reports whether the moment lies among compacted records, although p.end does not. The search for the
// moment passes over them if none is left from there on.
func (f *forkRun) missesMoment(ctx context.Context, p *forkedPartition) (bool, error) {
	if _, named := f.ends[p.TopicPartition.Partition]; named || f.until == math.MaxInt64 {
		return false, nil
	}
	searched := within(p.versions.oldest(p.start), p.start, p.end)
	offset := compactedTo(searched)
	if offset == 0 {
		return false, nil
	}
	newest, err := f.forker.NewestBelow(ctx, searched, offset)
	return newest >= f.until, err
}

// refuseInexact fails if compaction has removed records that a partition of the fork should have. It names the moment
// from which on no partition is affected.
func (f *forkRun) refuseInexact(ctx context.Context, partitions []*forkedPartition) error {
	inexact := slices.DeleteFunc(slices.Clone(partitions), func(p *forkedPartition) bool { return !p.inexact })
	if len(inexact) == 0 || f.allowGaps {
		return nil
	}

	newest := make([]int64, len(partitions))
	err := f.each(ctx, partitions, func(ctx context.Context, p *forkedPartition) (err error) {
		rows, offset := p.firstExactEnd()
		newest[p.TopicPartition.Partition], err = f.forker.NewestBelow(ctx, rows, offset)
		return err
	})
	if err != nil {
		return err
	}

	number := inexact[0].TopicPartition.Partition
	_, offset := inexact[0].firstExactEnd()
	return fmt.Errorf("compaction has removed records of %s in favour of later ones than the fork would have, so "+
		"keys could be missing or have an earlier value. The earliest exact fork is with `at` %s; for partition %d "+
		"with `ends` %d:%d. To fork all the same, give `allow_gaps`", textfmt.Count(len(inexact), "partition"),
		time.UnixMilli(slices.Max(newest)+1).UTC().Format(time.RFC3339Nano), number, number, offset)
}

// firstExactEnd returns the offset from which on all forks of p are exact, and its oldest segments.
func (p *forkedPartition) firstExactEnd() (rows []metadata.RemoteSegment, offset int64) {
	rows = within(p.versions.oldest(p.start), p.start, math.MaxInt64)
	return rows, compactedTo(rows)
}
