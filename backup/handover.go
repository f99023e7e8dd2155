package backup

import (
	"context"
	"math"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// At feature level 5 the copy of a compacted log ends. Either its leader hands the log over, by uploading all of it
// once more, or a pass of compaction rewrites the copy, oldest first. The new segments have a CompactedTo, and are
// adopted by their lineage. But a log that was handed over may lack the tombstones of values in any earlier object. So
// these objects are given up first, even if that leaves a gap.

// A handover is the segments of one attempt that are still in the bucket, the latest first.
type handover []*tiering.Bundle

// handoversIn keeps the order of uploads.
func handoversIn(uploads []*tiering.Bundle) (all []handover) {
	for _, u := range uploads {
		if !isOrdinary(u) || u.Lineage.Cause != metadata.CauseSnapshot {
			continue
		}
		if i := slices.IndexFunc(all, func(h handover) bool { return isSameEdit(h[0], u) }); i >= 0 {
			all[i] = append(all[i], u)
		} else {
			all = append(all, handover{u})
		}
	}
	return all
}

// isOrdinary reports whether u was handed over or compacted in the bucket, or was made of such segments.
func isOrdinary(u *tiering.Bundle) bool { return u.Segment.CompactedTo > 0 && u.Lineage != nil }

func isSameEdit(a, b *tiering.Bundle) bool {
	return a.Lineage.Incarnation == b.Lineage.Incarnation && a.Segment.LeaderEpoch == b.Segment.LeaderEpoch &&
		a.Segment.CompactedTo == b.Segment.CompactedTo && slices.Equal(a.Lineage.Replaces, b.Lineage.Replaces)
}

func (h handover) has(u *tiering.Bundle) bool { return slices.Contains(h, u) }

// listed returns the segments that are live with h, if its last one is there to tell.
func (h handover) listed() map[uuid.UUID]bool {
	if i := slices.IndexFunc(h, func(u *tiering.Bundle) bool { return len(u.Copy) > 0 }); i >= 0 {
		return setOfIDs(h[i].Copy)
	}
	return nil
}

// tookPlace reports whether h counts: it is whole, or something shows that it was committed.
func (p planner) tookPlace(h handover, f tiering.Found) bool {
	there := setOf(slices.DeleteFunc(slices.Clone(f.Live), func(r metadata.RemoteSegment) bool { return f.Lost(r.ID) }))
	replaced, isContinued := setOfIDs(h[0].Lineage.Replaces), false
	for _, u := range f.Uploads {
		there[u.Segment.ID] = true
		if u.Lineage == nil || h.has(u) || p.compare(u, h[0]) > 0 {
			continue
		}
		if slices.ContainsFunc(u.Lineage.Replaces, func(id uuid.UUID) bool { return replaced[id] }) {
			return false // they were still live afterwards
		}
		isContinued = isContinued || isOrdinary(u) && u.Lineage.Cause != metadata.CauseSnapshot
	}

	isSwept := false
	for id := range replaced {
		if p.states[id] >= metadata.SegmentDoomed { // the backup is later, and does not know h
			return false
		}
		isSwept = isSwept || !there[id]
	}
	if slices.ContainsFunc(h, func(u *tiering.Bundle) bool { return p.isOutdated(u, f) }) {
		return false
	}

	listed := h.listed()
	isWhole := listed != nil
	for id := range listed {
		isWhole = isWhole && there[id]
	}
	return isWhole || isContinued || isSwept
}

// An endOfCopy says what a partition gives up because it is compacted in the bucket.
type endOfCopy struct {
	from, to int64              // the offsets from the first ordinary upload to the last
	latest   handover           // nil: none is in the bucket
	replaced map[uuid.UUID]bool // by latest
	listed   map[uuid.UUID]bool // by latest, which may follow segments of the copy
	// chain has the segments of the best copy, if the backup does not know that one. A pass may have rewritten only the
	// first of them.
	chain map[uuid.UUID]bool
	// isKnown is true if the backup has ordinary segments. What it has of a copy then belongs to them.
	isKnown bool
}

// findEndOfCopy returns ok false if the partition still has its copy. f has no handover that has failed.
func (p planner) findEndOfCopy(f tiering.Found) (e endOfCopy, ok bool) {
	e.from = math.MaxInt64
	for _, u := range f.Uploads {
		if isOrdinary(u) {
			e.from, e.to = min(e.from, u.Segment.BaseOffset), max(e.to, u.Segment.EndOffset)
		}
	}
	e.isKnown = slices.ContainsFunc(f.Live, func(r metadata.RemoteSegment) bool { return r.CompactedTo > 0 })
	if e.to == 0 && !e.isKnown {
		return e, false
	}

	if all := handoversIn(f.Uploads); len(all) > 0 {
		e.latest, e.listed, e.replaced = all[0], all[0].listed(), setOfIDs(all[0][0].Lineage.Replaces)
	}
	if e.isKnown {
		return e, true
	}

	f.Uploads = without(f.Uploads, func(u *tiering.Bundle) bool { return isOrdinary(u) || p.isOutdated(u, f) })
	if chains := tiering.CopyChains(f); len(chains) > 0 {
		chain := setOf(chains[0].Segments())
		isNewCopy := func(u *tiering.Bundle) bool { return chain[u.Segment.ID] && u.Copy != nil }
		if slices.ContainsFunc(f.Uploads, isNewCopy) {
			e.chain = chain
		}
	}
	return e, true
}

// isHandedOver reports whether the latest handover has taken the place of s, which was written before it.
func (e endOfCopy) isHandedOver(s *metadata.RemoteSegment) bool {
	overlaps := func(u *tiering.Bundle) bool {
		return u.Segment.BaseOffset < s.EndOffset && s.BaseOffset < u.Segment.CompactedTo
	}
	return e.replaced[s.ID] || slices.ContainsFunc(e.latest, overlaps)
}

// isAmongOrdinary reports whether ordinary segments have the offsets of s, or had them.
func (e endOfCopy) isAmongOrdinary(s *metadata.RemoteSegment) bool {
	return e.from < s.EndOffset && s.BaseOffset < e.to
}

func (e endOfCopy) givesUpRow(row *metadata.RemoteSegment) bool {
	switch {
	case e.listed[row.ID]:
		return false
	case e.isHandedOver(row):
		return true
	case e.isKnown || !row.IsOfCopy():
		return false
	}
	return e.isAmongOrdinary(row) || e.chain != nil && !e.chain[row.ID]
}

func (e endOfCopy) givesUpUpload(u *tiering.Bundle, s succession) bool {
	if e.listed[u.Segment.ID] || e.latest.has(u) {
		return false
	}
	isEarlier := e.latest != nil && (u.Lineage == nil || s.compare(u, e.latest[0]) > 0)
	if isEarlier && e.isHandedOver(&u.Segment) {
		return true
	}

	// What an erasure or a repair has made of a copy replaces only the segment that it names.
	isCopy := u.Copy != nil && !isOrdinary(u) && (u.Lineage == nil || u.Lineage.Cause == metadata.CauseSnapshot)
	return isCopy && (e.isAmongOrdinary(&u.Segment) || !e.chain[u.Segment.ID])
}

// endCopies gives up the copies of those partitions of found that are compacted in the bucket by now, and returns their
// other uploads. copied are the other partitions. What it leaves out of both, it adds to d.Unknown.
func (a *adoption) endCopies(ctx context.Context, found []tiering.Found, d *Differences) (copied []tiering.Found,
	uploads []*tiering.Bundle, failed error) {
	if a.editor == nil {
		return found, nil, nil
	}
	for _, f := range found {
		tp, all := f.Uploads[0].Segment.TopicPartition, f.Uploads
		p := a.planner(ctx, metadata.PartitionSegments{}, &failed)
		f.Uploads = p.withoutFailedHandovers(f)
		end, ok := p.findEndOfCopy(f)
		if failed != nil {
			return nil, nil, failed
		}

		if ok {
			if err := a.endCopy(ctx, tp, end, f); err != nil {
				return nil, nil, err
			}
			f.Uploads = without(f.Uploads, func(u *tiering.Bundle) bool { return a.givenUp[u.Segment.ID] })
			uploads = append(uploads, f.Uploads...)
		} else {
			copied = append(copied, f)
		}
		d.leaveOut(all, f.Uploads)
	}
	return copied, uploads, nil
}

func (p planner) withoutFailedHandovers(f tiering.Found) []*tiering.Bundle {
	uploads := f.Uploads
	for _, h := range handoversIn(f.Uploads) {
		if !p.tookPlace(h, f) {
			uploads = without(uploads, h.has)
		}
	}
	return uploads
}

// endCopy dooms the live segments that end gives up, and notes the uploads in a.givenUp.
func (a *adoption) endCopy(ctx context.Context, tp metadata.TopicPartition, end endOfCopy, f tiering.Found) error {
	for _, u := range f.Uploads {
		if end.givesUpUpload(u, a.succession) {
			a.givenUp[u.Segment.ID] = true
		}
	}

	edit := metadata.SegmentEdit{Partition: tp, Fence: metadata.Unfenced(), Cause: metadata.CauseRestore,
		Reason: metadata.ReasonNewCopy}
	for i := range f.Live {
		if end.givesUpRow(&f.Live[i]) {
			edit.Remove = append(edit.Remove, f.Live[i].ID)
		}
	}

	// Even without live segments, the edit keeps the removed ones of the copy from coming back with later ones.
	if end.isKnown && end.latest == nil {
		return nil
	}
	_, err := a.editor.AdoptEdit(ctx, edit)
	return err
}

// leaveOut adds those of all to d.Unknown that are not among kept.
func (d *Differences) leaveOut(all, kept []*tiering.Bundle) {
	isKept := make(map[*tiering.Bundle]bool, len(kept))
	for _, u := range kept {
		isKept[u] = true
	}
	for _, u := range all {
		if !isKept[u] {
			d.Unknown = append(d.Unknown, u.Segment)
		}
	}
}

func setOfIDs(ids []uuid.UUID) map[uuid.UUID]bool {
	set := make(map[uuid.UUID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}
