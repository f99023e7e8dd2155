package logcopy

import (
	"cmp"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A restore finds in the bucket what was uploaded of a compacted log after the checkpoint: copies,
// segments that were added to them, and uploads of both kinds that were given up. It has to take
// one copy, and behind it only segments that follow without a gap.

// A CopyChain is one state of a compacted log: segments that may be live together.
type CopyChain struct {
	before *CopyChain               // to which rows were added; nil: they are the first ones
	rows   []metadata.RemoteSegment // by offset, at least one
	// Headless is true if the first segments are not in the bucket, and no upload states that the log
	// begins behind them. Retention has removed them since, or they are lost.
	Headless bool
}

// Segments returns all segments of the chain, by offset.
func (c *CopyChain) Segments() (all []metadata.RemoteSegment) {
	for ; c != nil; c = c.before {
		for _, row := range slices.Backward(c.rows) {
			all = append(all, row)
		}
	}
	slices.Reverse(all)
	return all
}

func (c *CopyChain) last() *metadata.RemoteSegment { return &c.rows[len(c.rows)-1] }

// Found is what a restore knows of one partition.
type Found struct {
	Live    []metadata.RemoteSegment // by the checkpoint, by offset
	Lost    func(id uuid.UUID) bool  // of Live: the bucket does not have it any more
	Uploads []*segment.Bundle        // whole in the bucket, and at most intents by the checkpoint
}

// logStart returns the log start that the first upload states, which is the latest one.
func (f Found) logStart() int64 {
	if len(f.Uploads) == 0 || f.Uploads[0].Lineage == nil {
		return 0
	}
	return f.Uploads[0].Lineage.LogStart
}

// CopyChains returns the states of the log that the bucket has, the best one first. Those that have
// all of their segments come before those that lack the first ones. Then that of the later leader
// is better, then the longer one. None ends before the live segments do.
func CopyChains(f Found) []*CopyChain {
	chains := copiesIn(f)

	// What a segment is added to ends where it begins, and so is known by then.
	uploads := slices.SortedStableFunc(slices.Values(f.Uploads), func(a, b *segment.Bundle) int {
		return cmp.Compare(a.Segment.BaseOffset, b.Segment.BaseOffset)
	})
	anyLeft := slices.ContainsFunc(f.Live, func(r metadata.RemoteSegment) bool { return !f.Lost(r.ID) })
	for _, b := range uploads {
		if b.Copy != nil {
			continue
		}

		// A segment that follows nothing is no reason to give up what is left of the live ones.
		if c := chainTo(b.Segment, chains, f.logStart()); c.before != nil || !c.Headless || !anyLeft {
			chains = append(chains, c)
		}
	}

	chains = slices.DeleteFunc(chains, func(c *CopyChain) bool {
		return c.last().EndOffset < manifest.TieredEnd(f.Live)
	})
	slices.SortStableFunc(chains, compareChains)
	return chains
}

// compareChains puts the better chain first.
func compareChains(a, b *CopyChain) int {
	if a.Headless != b.Headless {
		if a.Headless {
			return 1
		}
		return -1
	}
	return cmp.Or(cmp.Compare(b.last().LeaderEpoch, a.last().LeaderEpoch),
		cmp.Compare(b.last().EndOffset, a.last().EndOffset))
}

// copiesIn returns the live segments, and each copy that was uploaded together, unless it has a
// hole.
func copiesIn(f Found) (chains []*CopyChain) {
	there := map[uuid.UUID]metadata.RemoteSegment{}
	var live []uuid.UUID
	for _, row := range f.Live {
		live = append(live, row.ID)
		if !f.Lost(row.ID) {
			there[row.ID] = row
		}
	}

	// Only the last segment of a copy lists the ids of the copy, its own among them.
	var lists [][]uuid.UUID
	for _, b := range f.Uploads {
		there[b.Segment.ID] = b.Segment
		if slices.Contains(b.Copy, b.Segment.ID) {
			lists = append(lists, b.Copy)
		}
	}

	// Of two that are equally good the first one is taken. The live segments are older.
	for _, ids := range append(lists, live) {
		if c, ok := chainOf(ids, there); ok {
			c.Headless = c.Headless && c.rows[0].BaseOffset > f.logStart()
			chains = append(chains, &c)
		}
	}
	return chains
}

// chainOf returns the chain of the segments ids. ok is false if all are missing, or one behind
// another that is there.
func chainOf(ids []uuid.UUID, there map[uuid.UUID]metadata.RemoteSegment) (c CopyChain, ok bool) {
	for _, id := range ids {
		row, found := there[id]
		switch {
		case found:
			c.rows = append(c.rows, row)
		case len(c.rows) > 0:
			return c, false
		default:
			c.Headless = true
		}
	}
	return c, len(c.rows) > 0
}

// chainTo returns the chain that ends with s, behind the best of chains to which a leader may have
// added it.
func chainTo(s metadata.RemoteSegment, chains []*CopyChain, logStart int64) *CopyChain {
	c := &CopyChain{rows: []metadata.RemoteSegment{s}, Headless: s.BaseOffset > logStart}
	for _, before := range chains {
		fits := before.last().EndOffset == s.BaseOffset && before.last().LeaderEpoch <= s.LeaderEpoch
		if fits && (c.before == nil || compareChains(before, c.before) < 0) {
			c.before = before
			c.Headless = before.Headless
		}
	}
	return c
}
