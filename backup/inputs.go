package backup

import (
	"cmp"
	"context"
	"math"
	"slices"

	"varve/internal/bucket/compaction"
	"varve/metadata"
	"varve/tiering"
)

// A result of compaction lacks records in favour of later ones, up to its CompactedTo. Any gapless mixture of results
// and inputs is right if the log reaches that far: a tombstone stays while an object has a value that it deletes,
// unless that object has a tombstone of its own in the bucket. So inputs take the place of a result that is lost, or
// reaches too far.

// plan chooses among uploads, of which the latest is the first. It takes a result that reaches beyond the end of the
// log only if its inputs are gone. The offsets up to its CompactedTo are a hole then.
func (p planner) plan(uploads []*tiering.Bundle) plan {
	latest := p.choose(uploads)
	end := max(p.partition.LogStart, p.missingEnd)
	if live := p.liveAfter(latest); len(live) > 0 {
		end = max(end, live[len(live)-1].EndOffset)
	}
	reachesBeyond := func(u *tiering.Bundle) bool { return u.Segment.CompactedTo > end }
	if !slices.ContainsFunc(latest.steps, func(s step) bool { return reachesBeyond(s.upload) }) {
		return latest
	}

	earlier := p.choose(without(uploads, reachesBeyond))
	live := p.liveAfter(earlier)
	isLacking := func(s step) bool { return !covers(live, &s.upload.Segment, p.partition.LogStart) }
	if slices.ContainsFunc(latest.steps, isLacking) {
		return latest
	}
	return earlier
}

// liveAfter returns the segments that are live once chosen is applied, by offset.
func (p planner) liveAfter(chosen plan) (live []metadata.RemoteSegment) {
	removed := setOfIDs(chosen.disowned)
	for _, s := range chosen.steps {
		live = append(live, s.upload.Segment)
		for _, id := range s.replaces {
			removed[id] = true
		}
	}
	for _, row := range p.partition.Live {
		if !removed[row.ID] {
			live = append(live, row)
		}
	}
	slices.SortFunc(live, func(a, b metadata.RemoteSegment) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	return live
}

// isBarred reports whether u is a result that its partition has given up, and that stays only for another topic.
func (p planner) isBarred(u *tiering.Bundle) bool { return isOrdinary(u) && p.erased.cover(&u.Segment) }

// dropBarred has the live segments count as missing that compaction has given up, and that stay only for another topic.
// They would keep smaller segments from their offsets.
func (a *adoption) dropBarred(ctx context.Context, uploads []*tiering.Bundle, d *Differences) error {
	isCompacted := map[metadata.TopicPartition]bool{}
	for _, u := range uploads {
		if isOrdinary(u) {
			isCompacted[u.Segment.TopicPartition] = true
		}
	}

	for tp := range a.erased {
		partition, err := a.editor.PartitionSegments(ctx, tp, 0)
		if err != nil {
			return err
		}
		for _, row := range partition.Live {
			if !a.erased.cover(&row) || !isCompacted[tp] && row.CompactedTo == 0 {
				continue
			}
			if err := a.replaceByMissing(ctx, row, partition.LogStart, d); err != nil {
				return err
			}
		}
	}
	return nil
}

// readMissing fills a.missingEnds, and returns the rows of d.Missing.
func (a *adoption) readMissing(ctx context.Context, d *Differences) (results []metadata.RemoteSegment, _ error) {
	for ids := range slices.Chunk(d.Missing, forgetBatch) {
		rows, err := a.manifest.SegmentsByID(ctx, ids)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			a.missingEnds[row.TopicPartition] = max(a.missingEnds[row.TopicPartition], row.EndOffset)
		}
		results = append(results, rows...)
	}
	return results, nil
}

// takeInputs makes the inputs of missing results of compaction and merges live, as far as no upload has their offsets.
func (a *adoption) takeInputs(ctx context.Context, results []metadata.RemoteSegment) error {
	store := asInputStore(a.manifest)
	if store == nil || a.editor == nil {
		return nil
	}

	for _, own := range byPartition(results, func(r metadata.RemoteSegment) *metadata.RemoteSegment { return &r }) {
		held, err := store.HeldInputs(ctx, own[0].TopicPartition, 0, math.MaxInt64)
		if err != nil {
			return err
		}
		if len(held) == 0 {
			continue
		}

		partition, err := a.editor.PartitionSegments(ctx, own[0].TopicPartition, 0)
		if err != nil {
			return err
		}
		for _, result := range own {
			for _, gap := range gapsIn(result, partition.Live) {
				if err := a.fillGap(ctx, store, held, gap, partition.LogStart); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// gapsIn returns the parts of s that none of live has. They differ from s only in their offsets.
func gapsIn(s metadata.RemoteSegment, live []metadata.RemoteSegment) (gaps []metadata.RemoteSegment) {
	for _, row := range overlapping(live, &s) {
		if s.BaseOffset < row.BaseOffset {
			gap := s
			gap.EndOffset = row.BaseOffset
			gaps = append(gaps, gap)
		}
		s.BaseOffset = row.EndOffset
	}
	if s.BaseOffset < s.EndOffset {
		gaps = append(gaps, s)
	}
	return gaps
}

// fillGap does nothing unless the bucket has inputs for all of the gap, among held.
func (a *adoption) fillGap(ctx context.Context, store compaction.InputStore, held []metadata.RemoteSegment,
	gap metadata.RemoteSegment, logStart int64) error {
	var usable []metadata.RemoteSegment
	for i := range held {
		if held[i].BaseOffset < gap.BaseOffset || gap.EndOffset < held[i].EndOffset {
			continue
		}
		found, err := statObjects(ctx, a.bucket, &held[i])
		if err != nil {
			return err
		}
		if found.whole() && !a.erased.cover(&held[i]) {
			usable = append(usable, held[i])
		}
	}

	from := max(gap.BaseOffset, logStart)
	if gap.CompactedTo == 0 {
		from = gap.BaseOffset
	}
	inputs := compaction.Cover(usable, from, gap.EndOffset)

	// A merge changes no byte. Otherwise an erasure has written the segment, and the inputs have its keys.
	var bytes int64
	for i := range inputs {
		bytes += inputs[i].LogBytes
	}
	if len(inputs) == 0 || gap.CompactedTo == 0 && bytes != gap.LogBytes {
		return nil
	}
	return store.ReviveInputs(ctx, metadata.SegmentEdit{Partition: gap.TopicPartition, Fence: metadata.Unfenced(),
		Cause: metadata.CauseRestore, Add: inputs})
}
