package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// An editable is a Manifest that can adopt by lineage. With another one, all uploads are adopted as
// those without a lineage are. internal/store/postgres says what each method does.
type editable interface {
	PartitionSegments(ctx context.Context, tp metadata.TopicPartition, from int64) (metadata.PartitionSegments, error)
	AdoptEdit(ctx context.Context, e metadata.SegmentEdit) (bool, error)
	AdoptDoomed(ctx context.Context, segs []metadata.RemoteSegment) error
	LowerLogStart(ctx context.Context, tp metadata.TopicPartition, offset int64) error
	DoomErased(ctx context.Context, id uuid.UUID, self metadata.BrokerID) error
}

// hasLineage reports whether b is adopted by its lineage.
func (a *adoption) hasLineage(b *tiering.Bundle) bool { return b.Lineage != nil && a.editor != nil }

// latestFirst sorts uploads. Those without a lineage come last, and keep their order.
func (a *adoption) latestFirst(uploads []*tiering.Bundle) []*tiering.Bundle {
	stated := without(uploads, func(b *tiering.Bundle) bool { return !a.hasLineage(b) })
	slices.SortStableFunc(stated, a.succession.compare)
	return append(stated, without(uploads, a.hasLineage)...)
}

// planner returns a planner for a partition. It reads the bundles of live segments when it needs
// them. If the store does not answer, *failed says so, and nothing that it has chosen counts.
func (a *adoption) planner(ctx context.Context, partition metadata.PartitionSegments, failed *error) planner {
	bundles := map[uuid.UUID]*tiering.Bundle{}
	describe := func(row *metadata.RemoteSegment) *tiering.Bundle {
		b, known := bundles[row.ID]
		if known || row.Shares != nil || *failed != nil { // the bundle of what is shared is another topic's
			return b
		}

		b, err := tiering.Describe(ctx, a.bucket, *row)
		if errors.Is(err, tiering.ErrUnavailable) || ctx.Err() != nil {
			*failed = cmp.Or(err, ctx.Err())
		}
		if err != nil || b.Lineage == nil {
			b = nil
		}
		bundles[row.ID] = b
		return b
	}
	return planner{succession: a.succession, partition: partition, states: a.states, erased: a.erased,
		describe: describe}
}

// adoptByLineage makes live what a planner chooses of uploads, of which the latest is the first. It
// adds the others to d.Unknown.
func (a *adoption) adoptByLineage(ctx context.Context, uploads []*tiering.Bundle, d *Differences) error {
	segment := func(b *tiering.Bundle) *metadata.RemoteSegment { return &b.Segment }
	for _, uploads := range byPartition(uploads, segment) {
		tp, from := uploads[0].Segment.TopicPartition, uploads[0].Segment.BaseOffset
		for _, u := range uploads {
			from = min(from, u.Segment.BaseOffset)
		}
		partition, err := a.editor.PartitionSegments(ctx, tp, from)
		if err != nil {
			return err
		}

		var failed error
		planner := a.planner(ctx, partition, &failed)
		planner.missingEnd = a.missingEnds[tp]
		plan := planner.plan(uploads)
		if failed != nil {
			return failed
		}
		before := len(d.Adopted)
		if err := a.follow(ctx, tp, plan, d); err != nil {
			return err
		}
		d.leaveOthers(uploads, before)
	}
	return nil
}

// follow applies a plan to its partition.
func (a *adoption) follow(ctx context.Context, tp metadata.TopicPartition, p plan, d *Differences) error {
	for _, u := range p.diverged {
		a.causes[u.Segment.ID] = Diverged
	}
	for _, u := range p.givenUp {
		a.givenUp[u.Segment.ID] = true
	}

	edit := metadata.SegmentEdit{Partition: tp, Fence: metadata.Unfenced(), Cause: metadata.CauseRestore}
	if len(p.disowned) > 0 {
		edit.Remove, edit.Reason = p.disowned, metadata.CauseDisown.Reason()
		if _, err := a.editor.AdoptEdit(ctx, edit); err != nil {
			return err
		}
	}

	for _, s := range p.steps {
		// Not even an erasure gives its own reason, by which objects go at once: the cluster that
		// wrote it may not have committed it, and may get the bucket back.
		edit.Add, edit.Remove = []metadata.RemoteSegment{s.upload.Segment}, s.replaces
		edit.Reason = metadata.ReasonReplaced
		if cause := s.upload.Lineage.Cause; cause == metadata.CauseMerge || cause == metadata.CauseCompaction {
			edit.Reason = cause.Reason()
		}
		if err := a.adopt(ctx, candidate{segments: []*tiering.Bundle{s.upload}, edit: &edit}, d); err != nil {
			return err
		}
	}
	return nil
}

// leaveOthers adds those of uploads to d.Unknown that are not in d.Adopted from index from on.
func (d *Differences) leaveOthers(uploads []*tiering.Bundle, from int) {
	adopted := setOf(d.Adopted[from:])
	for _, b := range uploads {
		if !adopted[b.Segment.ID] {
			d.Unknown = append(d.Unknown, b.Segment)
		}
	}
}

func setOf(rows []metadata.RemoteSegment) map[uuid.UUID]bool {
	set := make(map[uuid.UUID]bool, len(rows))
	for i := range rows {
		set[rows[i].ID] = true
	}
	return set
}

// byPartition groups items by the partitions of their segments, and keeps their order.
func byPartition[T any](items []T, segment func(T) *metadata.RemoteSegment) (groups [][]T) {
	index := map[metadata.TopicPartition]int{}
	for _, item := range items {
		tp := segment(item).TopicPartition
		if _, seen := index[tp]; !seen {
			index[tp] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[tp]] = append(groups[index[tp]], item)
	}
	return groups
}
