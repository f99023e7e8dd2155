package backup

import (
	"context"
	"math"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// Trimmed are the offsets [From, To) at the start of a log. They were removed on purpose after the
// checkpoint, and the bucket does not have all of them.
type Trimmed struct {
	Topic     string
	Partition int32
	From, To  int64
}

// lowerLogStarts keeps the log starts of the checkpoint from hiding later records. A cluster that was
// restored from an earlier checkpoint gives out offsets again that were removed before their upload.
// The latest of uploads is the first.
func (a *adoption) lowerLogStarts(ctx context.Context, uploads []*tiering.Bundle) error {
	uploads = without(uploads, func(b *tiering.Bundle) bool {
		return !a.hasLineage(b) || b.Lineage.Incarnation == uuid.Nil
	})
	for _, own := range byPartition(uploads, func(b *tiering.Bundle) *metadata.RemoteSegment { return &b.Segment }) {
		tp := own[0].Segment.TopicPartition
		p, err := a.editor.PartitionSegments(ctx, tp, math.MaxInt64)
		if err != nil {
			return err
		}

		// Where the checkpoint has segments at these offsets, it counts, and the uploads have diverged.
		reused := firstOffsetAfter(p.LeaderEpoch, own)
		if n := len(p.Live); n > 0 && p.Live[n-1].EndOffset > reused {
			continue
		}
		if start := max(reused, own[0].Lineage.LogStart); start < p.LogStart {
			if err := a.editor.LowerLogStart(ctx, tp, start); err != nil {
				return err
			}
		}
	}
	return nil
}

// firstOffsetAfter returns the lowest offset that a leader after epoch has given out, as far as uploads
// tell. It is math.MaxInt64 if there is none.
func firstOffsetAfter(epoch int32, uploads []*tiering.Bundle) int64 {
	first := int64(math.MaxInt64)
	for _, u := range uploads {
		for _, e := range u.LeaderEpochs {
			if e.Epoch > epoch {
				first = min(first, e.StartOffset)
			}
		}
	}
	return first
}

// raiseLogStarts has logs begin behind the gaps that retention or DeleteRecords has left since the
// checkpoint, so that these do not count as a loss. The latest of uploads is the first.
func (a *adoption) raiseLogStarts(ctx context.Context, uploads []*tiering.Bundle, d *Differences) error {
	adopted := setOf(d.Adopted)
	uploads = without(uploads, func(b *tiering.Bundle) bool {
		return !adopted[b.Segment.ID] || !a.hasLineage(b) || b.Lineage.LogStart == 0
	})
	for _, own := range byPartition(uploads, func(b *tiering.Bundle) *metadata.RemoteSegment { return &b.Segment }) {
		if d.LogStarts == nil {
			d.LogStarts = map[metadata.TopicPartition]int64{}
		}
		d.LogStarts[own[0].Segment.TopicPartition] = own[0].Lineage.LogStart
		if err := a.raiseLogStart(ctx, own[0], d); err != nil {
			return err
		}
	}
	return nil
}

// raiseLogStart goes no further than the gaps require: the removal may be the mistake that the restore
// is to undo.
func (a *adoption) raiseLogStart(ctx context.Context, latest *tiering.Bundle, d *Differences) error {
	// Most log starts have not moved, and then the segments need not be read.
	tp, stated := latest.Segment.TopicPartition, latest.Lineage.LogStart
	p, err := a.editor.PartitionSegments(ctx, tp, math.MaxInt64)
	if err != nil || stated <= p.LogStart {
		return err
	}
	if p, err = a.editor.PartitionSegments(ctx, tp, p.LogStart); err != nil {
		return err
	}

	start, next := p.LogStart, p.LogStart
	for i := range p.Live {
		if gapEnd := min(p.Live[i].BaseOffset, stated); next < gapEnd {
			start = gapEnd
		}
		next = p.Live[i].EndOffset
	}
	if start == p.LogStart {
		return nil
	}

	if metadata.IsHidden(p.Topic) {
		p.Topic = latest.Topic
	}
	d.Trimmed = append(d.Trimmed, Trimmed{p.Topic, tp.Partition, p.LogStart, start})
	_, err = a.editor.AdoptEdit(ctx, metadata.SegmentEdit{Partition: tp, Fence: metadata.Unfenced(),
		Cause: metadata.CauseRestore, LogStart: start})
	return err
}
