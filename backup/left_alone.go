package backup

import (
	"cmp"
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// A LeftAlone is an uploaded segment that a restore has not taken over, although nobody has replaced
// or deleted it as far as can be told. Its objects stay.
type LeftAlone struct {
	Topic   string // its name, or its id if neither the metadata nor the segment tells that
	Segment metadata.RemoteSegment
	Why     Obstacle
}

// An Obstacle is why a segment is left alone. It ends a sentence that names its offsets.
type Obstacle string

// The obstacles.
const (
	Abandoned  Obstacle = "a restored cluster wrote them, and the bucket was given back since"
	Diverged   Obstacle = "the cluster has other records at these offsets since a restore"
	Unreadable Obstacle = "an object of theirs is missing, damaged or archived"
	Unplaced   Obstacle = "their topic is an unknown fork, an unfinished import, or another cluster's"
	Conflicts  Obstacle = "they do not fit the segments that are taken over"
)

// settleRest sorts out d.Unknown, and the segments halves of which the bucket has only one object.
// uploads are all that could be described, the latest first.
//
// A segment that was replaced or deleted gets a row, so that brokers delete its objects, and no
// erasure waits for somebody else to do so. All others are named in d.LeftAlone.
func (a *adoption) settleRest(ctx context.Context, uploads []*tiering.Bundle, halves []metadata.RemoteSegment,
	d *Differences) error {
	r := rest{adoption: a, bundles: map[uuid.UUID]*tiering.Bundle{}, named: map[uuid.UUID]bool{}, halves: setOf(halves),
		inputs: map[uuid.UUID]bool{}}
	order := map[uuid.UUID]int{}
	for i, b := range uploads {
		r.bundles[b.Segment.ID], order[b.Segment.ID] = b, i
		if a.hasLineage(b) && a.causes[b.Segment.ID] == "" {
			for _, id := range b.Lineage.Replaces {
				r.named[id] = true
				r.inputs[id] = r.inputs[id] || b.Lineage.Cause == metadata.CauseCompaction
			}
		}
	}

	all := slices.Concat(d.Unknown, halves)
	slices.SortStableFunc(all, func(x, y metadata.RemoteSegment) int { return cmp.Compare(order[x.ID], order[y.ID]) })
	for _, segs := range byPartition(all, func(s metadata.RemoteSegment) *metadata.RemoteSegment { return &s }) {
		if err := r.settle(ctx, segs, d); err != nil {
			return err
		}
	}

	replaced := setOf(d.Replaced)
	d.Unknown = slices.DeleteFunc(d.Unknown, func(s metadata.RemoteSegment) bool { return replaced[s.ID] })
	slices.SortFunc(d.LeftAlone, func(x, y LeftAlone) int {
		a, b := &x.Segment, &y.Segment
		return cmp.Or(cmp.Compare(x.Topic, y.Topic),
			cmp.Compare(a.TopicPartition.Partition, b.TopicPartition.Partition),
			cmp.Compare(a.BaseOffset, b.BaseOffset), cmp.Compare(a.EndOffset, b.EndOffset))
	})
	return nil
}

// A rest is what is known of the segments that were not adopted.
type rest struct {
	*adoption
	bundles map[uuid.UUID]*tiering.Bundle // of those that could be described
	named   map[uuid.UUID]bool            // in the lineage of another one
	inputs  map[uuid.UUID]bool            // in that of a result of compaction
	halves  map[uuid.UUID]bool
}

// settle is settleRest for the segments of one partition.
func (r rest) settle(ctx context.Context, segs []metadata.RemoteSegment, d *Differences) (err error) {
	tp := segs[0].TopicPartition
	partition := metadata.PartitionSegments{Exists: true}
	if r.editor != nil {
		from := segs[0].BaseOffset
		for i := range segs {
			from = min(from, segs[i].BaseOffset)
		}
		if partition, err = r.editor.PartitionSegments(ctx, tp, from); err != nil || partition.Deleted {
			return err
		}
	}

	var doomed []metadata.RemoteSegment
	p := r.planner(ctx, partition, &err)
	for _, seg := range segs {
		b := r.bundles[seg.ID]
		covered := partition.Exists && covers(partition.Live, &seg, partition.LogStart)
		twice := slices.ContainsFunc(overlapping(partition.Live, &seg),
			func(row metadata.RemoteSegment) bool { return sameBytes(&row, &seg) })

		why := r.causes[seg.ID]
		switch {
		case why != "":
		case b != nil && r.hasLineage(b) && p.isOverwritten(b):
			why = Diverged
		case partition.Exists && r.givenUp[seg.ID], covered && (r.named[seg.ID] || b != nil && r.hasLineage(b)),
			covered && b != nil && isRecopied(&seg, partition.Live):
			doomed = append(doomed, seg)
			continue
		case covered && (twice || r.halves[seg.ID] || seg.EndOffset <= partition.LogStart):
			continue // it has no record that is wanted, but nothing says whose it is
		case b == nil:
			why = Unreadable
		case !partition.Exists:
			why = Unplaced
		default:
			why = Conflicts
		}

		name := partition.Topic
		if b != nil && (name == "" || metadata.IsHidden(name)) {
			name = b.Topic
		}
		d.LeftAlone = append(d.LeftAlone, LeftAlone{cmp.Or(name, tp.TopicID.String()), seg, why})
	}
	if err != nil || len(doomed) == 0 {
		return err
	}

	if err := r.giveReasons(ctx, doomed, partition); err != nil {
		return err
	}
	d.Replaced = append(d.Replaced, doomed...)
	return r.editor.AdoptDoomed(ctx, doomed)
}

// isRecopied reports whether a copy of a compacted log has taken the place of seg, whose offsets live
// covers. It is for objects of release 86d9cafb, which state no lineage. Leader epochs that are far
// apart may be of different incarnations.
func isRecopied(seg *metadata.RemoteSegment, live []metadata.RemoteSegment) bool {
	return slices.ContainsFunc(overlapping(live, seg), func(row metadata.RemoteSegment) bool {
		later := row.LeaderEpoch - seg.LeaderEpoch
		return row.IsOfCopy() && row.EndOffset >= seg.EndOffset && later >= 0 && later < metadata.EpochGap
	})
}

// giveReasons says in the segments of one partition why they are doomed. The latest is the first.
// Records that were removed before their upload can be restored as other removed ones can, unless
// they are of a compacted log: nothing says which copy they follow.
func (r rest) giveReasons(ctx context.Context, doomed []metadata.RemoteSegment, p metadata.PartitionSegments) error {
	removed, err := r.manifest.UnreadSegments(ctx, doomed[0].TopicPartition)
	removed = slices.DeleteFunc(removed, func(s metadata.RemoteSegment) bool {
		return s.State != metadata.SegmentDoomed || !slices.Contains(metadata.RetentionReasons(), s.Reason)
	})
	compacted := slices.ContainsFunc(slices.Concat(removed, doomed, p.Live),
		func(s metadata.RemoteSegment) bool { return s.IsOfCopy() })

	for i := range doomed {
		s := &doomed[i]
		overlaps := func(o metadata.RemoteSegment) bool {
			return o.BaseOffset < s.EndOffset && s.BaseOffset < o.EndOffset
		}
		isInput := r.inputs[s.ID] && !s.IsOfCopy() && !r.givenUp[s.ID] && !r.erased.cover(s)
		s.Reason = metadata.ReasonReplaced
		if isInput { // a repair of the result may need it
			s.Reason = metadata.ReasonCompacted
		}
		if s.EndOffset <= p.LogStart && !compacted && !r.named[s.ID] && !r.givenUp[s.ID] && !r.erased.cover(s) &&
			!slices.ContainsFunc(removed, overlaps) && !slices.ContainsFunc(p.Live, overlaps) {
			s.Reason = metadata.ReasonLogStart
			removed = append(removed, *s)
		}
	}
	return err
}

// halvesOf returns the segments of which the bucket has one object, and the manifest no row.
func halvesOf(found map[uuid.UUID]objects, states map[uuid.UUID]metadata.SegmentState) (segs []metadata.RemoteSegment) {
	for id, o := range found {
		if _, known := states[id]; !known && !o.whole() {
			segs = append(segs, metadata.RemoteSegment{ID: id, TopicPartition: o.partition, BaseOffset: o.baseOffset,
				EndOffset: o.endOffset, LeaderEpoch: o.leaderEpoch})
		}
	}
	return segs
}
