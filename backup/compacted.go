package backup

import (
	"cmp"
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// livePage is how many live segments are read at a time.
const livePage = 1000

// findCompacted sorts out the uploads to partitions that have, or had, the copy of a compacted log.
// others are the uploads to other partitions. All keep their order. The manifest must not have
// forgotten its lost segments yet.
func findCompacted(ctx context.Context, m Manifest, uploads []*tiering.Bundle,
	lost func(uuid.UUID) bool) (compacted []tiering.Found, others []*tiering.Bundle, err error) {
	const none = -1
	index := map[metadata.TopicPartition]int{} // in compacted
	copies := map[metadata.TopicPartition]*tiering.Bundle{}
	for _, b := range uploads {
		if b.Copy != nil {
			copies[b.Segment.TopicPartition] = b
		}
	}

	for _, b := range uploads {
		tp := b.Segment.TopicPartition
		if _, seen := index[tp]; !seen {
			live, copied, err := liveCopy(ctx, m, cmp.Or(copies[tp], b))
			if err != nil {
				return nil, nil, err
			}
			index[tp] = none
			if copied {
				index[tp] = len(compacted)
				compacted = append(compacted, tiering.Found{Live: live, Lost: lost})
			}
		}

		if i := index[tp]; i == none {
			others = append(others, b)
		} else {
			compacted[i].Uploads = append(compacted[i].Uploads, b)
		}
	}
	return compacted, others, nil
}

// liveCopy returns the live segments of b's partition if b belongs to a copy, or if the first of
// them does. Of other partitions it reads one row only.
func liveCopy(ctx context.Context, m Manifest, b *tiering.Bundle) (live []metadata.RemoteSegment, copied bool,
	err error) {
	tp := b.Segment.TopicPartition
	page, err := m.LiveSegments(ctx, tp, 0, 1)
	if b.Copy == nil && (len(page) == 0 || page[0].Reason != metadata.CopyOfCompacted) {
		return nil, false, err
	}

	for err == nil && len(page) > 0 {
		live = append(live, page...)
		page, err = m.LiveSegments(ctx, tp, live[len(live)-1].EndOffset, livePage)
	}
	return live, true, err
}

// adoptCompacted makes the best state of a compacted log live that the manifest accepts. The
// uploads that do not belong to it are added to d.Unknown.
func (a *adoption) adoptCompacted(ctx context.Context, f tiering.Found, d *Differences) error {
	uploads, before := f.Uploads, len(d.Adopted)

	// Of states that are equally good otherwise, the latest upload decides, for it comes first.
	var failed error
	p := a.planner(ctx, metadata.PartitionSegments{}, &failed)
	f.Uploads = without(uploads, func(u *tiering.Bundle) bool { return a.hasLineage(u) && p.isOutdated(u, f) })
	if failed != nil {
		return failed
	}

	for _, chain := range tiering.CopyChains(f) {
		c := candidateOf(chain, f.Uploads)
		if len(c.segments) == 0 { // it is live already
			break
		}
		if err := a.adopt(ctx, c, d); err != nil {
			return err
		}
		if len(d.Adopted) > before {
			break
		}
	}

	// No state has a segment that was rewritten in a copy with a hole, or after the topic was set back
	// to cleanup.policy=delete. It takes the place of its original all the same.
	adopted := setOf(d.Adopted[before:])
	for _, u := range uploads {
		if !adopted[u.Segment.ID] && a.hasLineage(u) && isRewrite(u) && u.Lineage.Cause != metadata.CauseSnapshot {
			if err := a.adoptRewrite(ctx, u, d); err != nil {
				return err
			}
		}
	}
	d.leaveOthers(uploads, before)
	return nil
}

// isOutdated reports whether u was written before a live segment with its offsets, and so belongs to no later state.
func (p planner) isOutdated(u *tiering.Bundle, f tiering.Found) bool {
	return u.Lineage != nil && slices.ContainsFunc(overlapping(f.Live, &u.Segment),
		func(row metadata.RemoteSegment) bool { return !f.Lost(row.ID) && p.precedes(u, &row) })
}

// adoptRewrite has u take the place of live segments of a compacted log, if it replaces any.
func (a *adoption) adoptRewrite(ctx context.Context, u *tiering.Bundle, d *Differences) error {
	tp := u.Segment.TopicPartition
	partition, err := a.editor.PartitionSegments(ctx, tp, u.Segment.BaseOffset)
	if err != nil || !covers(partition.Live, &u.Segment, partition.LogStart) {
		return err
	}

	var failed error
	steps := a.planner(ctx, partition, &failed).plan([]*tiering.Bundle{u}).steps
	if failed != nil {
		return failed
	}
	return a.follow(ctx, tp, plan{steps: steps}, d)
}

// candidateOf returns a chain as a candidate. Its segments are those among uploads.
func candidateOf(chain *tiering.CopyChain, uploads []*tiering.Bundle) (c candidate) {
	byID := map[uuid.UUID]*tiering.Bundle{}
	for _, b := range uploads {
		byID[b.Segment.ID] = b
	}
	for _, row := range chain.Segments() {
		c.all = append(c.all, row.ID)
		if b := byID[row.ID]; b != nil {
			c.segments = append(c.segments, b)
		}
	}
	c.fragment = chain.Headless && len(c.segments) > 0 && c.segments[len(c.segments)-1].Copy != nil
	return c
}
