package backup

import (
	"cmp"
	"slices"
	"sort"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// Of two segments with the same offsets the later one counts, as their lineage says. That needs no
// list of all segments in between, which may be deleted. But an upload is in the bucket before its
// edit is committed, and the edit may have failed. So an upload takes the place of a live segment
// only if it names that one, or if nothing shows that it has lost a race.

// A planner chooses among the uploads to one partition that state their lineage. It changes nothing.
type planner struct {
	succession
	partition metadata.PartitionSegments
	// states has those of the segments that uploads replace, by the backup.
	states map[uuid.UUID]metadata.SegmentState
	erased tombstones
	// missingEnd is where the last missing segment ends. The log goes on behind it.
	missingEnd int64
	// describe returns the bundle of a live segment, nil unless that states a lineage.
	describe func(row *metadata.RemoteSegment) *tiering.Bundle
}

// A plan is what a planner has chosen.
type plan struct {
	disowned []uuid.UUID // live segments with records that their own cluster has given up since
	steps    []step      // by offset
	// diverged are uploads with other records than those of another incarnation, which count.
	diverged []*tiering.Bundle
	// givenUp are uploads with records that their own cluster has given up since.
	givenUp []*tiering.Bundle
}

// A step makes an upload live in the place of some segments.
type step struct {
	upload   *tiering.Bundle
	replaces []uuid.UUID
}

// compare puts the later one of two segments with a lineage first.
func (s succession) compare(a, b *tiering.Bundle) int {
	return cmp.Or(cmp.Compare(s.rank(b.Lineage.Incarnation), s.rank(a.Lineage.Incarnation)),
		cmp.Compare(b.Segment.LeaderEpoch, a.Segment.LeaderEpoch), cmp.Compare(b.Lineage.Sequence, a.Lineage.Sequence))
}

// choose takes the latest of uploads that fit, which come first.
func (p planner) choose(uploads []*tiering.Bundle) (out plan) {
	uploads = p.settleHistory(uploads, &out)
	p.partition.Live = slices.DeleteFunc(slices.Clone(p.partition.Live),
		func(r metadata.RemoteSegment) bool { return slices.Contains(out.disowned, r.ID) })

	// Those that have lost a race come last. They may still have records that nothing else has.
	losers := p.losers(uploads)
	lost := func(u *tiering.Bundle) bool { return losers[u.Segment.ID] || p.isBarred(u) }
	won := func(u *tiering.Bundle) bool { return !lost(u) }
	for _, u := range append(without(uploads, lost), without(uploads, won)...) {
		i := sort.Search(len(out.steps), func(i int) bool {
			return out.steps[i].upload.Segment.EndOffset > u.Segment.BaseOffset
		})
		if i < len(out.steps) && out.steps[i].upload.Segment.BaseOffset < u.Segment.EndOffset {
			if areRivals(u, out.steps[i].upload) {
				out.diverged = append(out.diverged, u)
			}
			continue
		}

		rows := overlapping(p.partition.Live, &u.Segment)
		stays := func(r metadata.RemoteSegment) bool { return !p.mayReplace(u, &r, lost(u)) }
		rival := func(r metadata.RemoteSegment) bool { return areRivals(u, p.describe(&r)) }
		switch {
		case u.Segment.EndOffset <= p.partition.LogStart:
		case !isRewrite(u) && slices.ContainsFunc(rows, rival):
			out.diverged = append(out.diverged, u)
		case slices.ContainsFunc(rows, stays):
		case !isRewrite(u) && covers(rows, &u.Segment, p.partition.LogStart): // it was uploaded twice
		default:
			out.steps = slices.Insert(out.steps, i, step{u, idsOf(rows)})
		}
	}
	return out
}

// settleHistory returns the uploads that are of the partition's latest history, and notes the other
// ones in out. After an unclean election or a restore, a leader gives offsets out again. The leader
// epochs in its uploads tell from where on the segments of earlier leaders have other records.
func (p planner) settleHistory(uploads []*tiering.Bundle, out *plan) []*tiering.Bundle {
	if len(uploads) == 0 {
		return nil
	}
	witness := slices.MaxFunc(uploads,
		func(a, b *tiering.Bundle) int { return cmp.Compare(lastEpoch(a), lastEpoch(b)) })
	ofOther := func(b *tiering.Bundle) bool {
		return b != nil && b.Lineage.Incarnation != witness.Lineage.Incarnation
	}

	live := p.partition.Live
	var disowned []uuid.UUID
	for i := range live {
		if !refutes(witness, &live[i]) {
			continue
		}
		disowned = append(disowned, live[i].ID)
		b := p.describe(&live[i])
		disowns := func(u *tiering.Bundle) bool {
			return u.Lineage.Incarnation == b.Lineage.Incarnation && refutes(u, &live[i])
		}
		if !ofOther(b) || slices.ContainsFunc(uploads, disowns) {
			continue
		}

		// The witness's incarnation has begun without a segment of the backup, and the backup counts.
		diverges := func(u *tiering.Bundle) bool {
			return u == witness || !ofOther(u) && u.Segment.EndOffset > live[i].BaseOffset
		}
		out.diverged = append(out.diverged, without(uploads, func(u *tiering.Bundle) bool { return !diverges(u) })...)
		return p.settleHistory(without(uploads, diverges), out)
	}
	out.disowned = disowned

	// The backup itself may have the latest history: an ancestor's upload has come too late.
	n := len(live)
	earlier := func(u *tiering.Bundle) bool { return u.Segment.LeaderEpoch < live[n-1].LeaderEpoch }
	if n > 0 && len(disowned) == 0 && slices.ContainsFunc(uploads, earlier) {
		if last := p.describe(&live[n-1]); last != nil && lastEpoch(last) > lastEpoch(witness) {
			witness = last
		}
	}
	return without(uploads, func(u *tiering.Bundle) bool {
		// A result of compaction depends on the records up to its CompactedTo, too.
		reach := u.Segment
		reach.EndOffset = max(reach.EndOffset, reach.CompactedTo)
		refuted := refutes(witness, &reach)
		if refuted && ofOther(u) {
			out.diverged = append(out.diverged, u)
		} else if refuted {
			out.givenUp = append(out.givenUp, u)
		}
		return refuted
	})
}

// lastEpoch returns the leader epoch of the last record of b, -1 if b does not say.
func lastEpoch(b *tiering.Bundle) int32 {
	if n := len(b.LeaderEpochs); n > 0 {
		return b.LeaderEpochs[n-1].Epoch
	}
	return -1
}

// refutes reports whether, by the history of witness, a later leader than the uploader of s has
// written the record at the last offset of s.
func refutes(witness *tiering.Bundle, s *metadata.RemoteSegment) bool {
	for _, e := range slices.Backward(witness.LeaderEpochs) {
		if e.StartOffset < s.EndOffset {
			return e.Epoch > s.LeaderEpoch
		}
	}
	return false
}

// losers returns the uploads whose edits have failed, as far as that can be told: the backup knows
// that a segment which they replace is not live any more, or an erasure has rewritten it, too. If
// the erasure has lost that race, it has rewritten the winner since, or it has not ended.
func (p planner) losers(uploads []*tiering.Bundle) map[uuid.UUID]bool {
	erased := map[uuid.UUID]bool{}
	for _, u := range uploads {
		for _, id := range u.Lineage.Replaces {
			erased[id] = erased[id] || u.Lineage.Cause == metadata.CauseErase
		}
	}

	losers := map[uuid.UUID]bool{}
	for _, u := range uploads {
		losers[u.Segment.ID] = slices.ContainsFunc(u.Lineage.Replaces, func(id uuid.UUID) bool {
			return p.states[id] >= metadata.SegmentDoomed || erased[id] && u.Lineage.Cause != metadata.CauseErase
		})
	}
	return losers
}

// mayReplace reports whether u may take the place of a live segment with some of its offsets.
func (p planner) mayReplace(u *tiering.Bundle, row *metadata.RemoteSegment, lostRace bool) bool {
	switch {
	case !covers([]metadata.RemoteSegment{u.Segment}, row, p.partition.LogStart), p.isBarred(u):
		return false
	case slices.Contains(u.Lineage.Replaces, row.ID):
		return true
	}

	// The segments of a copy count only together.
	return !lostRace && (isOrdinary(u) || u.Copy == nil && !row.IsOfCopy()) && !p.precedes(u, row)
}

// precedes reports whether u was written before a live segment, and so cannot have replaced it.
func (p planner) precedes(u *tiering.Bundle, row *metadata.RemoteSegment) bool {
	if slices.Contains(u.Lineage.Replaces, row.ID) {
		return false
	}
	if b := p.describe(row); b != nil {
		return p.compare(u, b) > 0
	}
	return u.Segment.LeaderEpoch < row.LeaderEpoch
}

// isOverwritten reports whether a live segment of another incarnation has other records than u at
// some of its offsets.
func (p planner) isOverwritten(u *tiering.Bundle) bool {
	return slices.ContainsFunc(overlapping(p.partition.Live, &u.Segment), func(row metadata.RemoteSegment) bool {
		if row.LeaderEpoch <= u.Segment.LeaderEpoch {
			return false
		}
		b := p.describe(&row)
		return b != nil && b.Lineage.Incarnation != u.Lineage.Incarnation && refutes(b, &u.Segment)
	})
}

// isRewrite reports whether u was made of other segments in the bucket, and not of a local log.
func isRewrite(u *tiering.Bundle) bool { return len(u.Lineage.Replaces) > 0 }

// areRivals reports whether two incarnations have uploaded different bytes from their logs to the
// same offsets. b may be nil.
func areRivals(a, b *tiering.Bundle) bool {
	return b != nil && a.Lineage.Incarnation != b.Lineage.Incarnation && !isRewrite(a) && !isRewrite(b) &&
		!sameBytes(&a.Segment, &b.Segment)
}

func sameBytes(a, b *metadata.RemoteSegment) bool {
	return a.BaseOffset == b.BaseOffset && a.EndOffset == b.EndOffset && a.LogBytes == b.LogBytes &&
		a.LogCRC32C == b.LogCRC32C
}

// overlapping returns those of rows that have offsets of s. rows are by offset, and do not overlap.
func overlapping(rows []metadata.RemoteSegment, s *metadata.RemoteSegment) []metadata.RemoteSegment {
	rows = rows[sort.Search(len(rows), func(i int) bool { return rows[i].EndOffset > s.BaseOffset }):]
	return rows[:sort.Search(len(rows), func(i int) bool { return rows[i].BaseOffset >= s.EndOffset })]
}

// covers reports whether rows have all offsets of s from logStart on. They are by offset.
func covers(rows []metadata.RemoteSegment, s *metadata.RemoteSegment, logStart int64) bool {
	next := max(s.BaseOffset, logStart)
	for _, r := range overlapping(rows, s) {
		if r.BaseOffset <= next {
			next = max(next, r.EndOffset)
		}
	}
	return next >= s.EndOffset
}

func idsOf(rows []metadata.RemoteSegment) (ids []uuid.UUID) {
	for i := range rows {
		ids = append(ids, rows[i].ID)
	}
	return ids
}

// without returns a copy of bundles that lacks those for which drop returns true.
func without(bundles []*tiering.Bundle, drop func(*tiering.Bundle) bool) []*tiering.Bundle {
	return slices.DeleteFunc(slices.Clone(bundles), drop)
}
