package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// Removals are the segments of a Manifest that retention has removed, among other doomed ones.
type Removals interface {
	UnreadSegments(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error)
	AdoptRemoved(ctx context.Context, old, by metadata.RemoteSegment) error
}

// adoptRemoved deals with those of uploads that the manifest has refused. An erasure also rewrites
// segments that retention has removed. The new one takes the place of the one that its lineage
// names, or whose object is gone, so that its records can be restored, and brokers delete it in the
// end. The latest of uploads is the first.
func (a *adoption) adoptRemoved(ctx context.Context, uploads []*tiering.Bundle, d *Differences) error {
	unknown := map[uuid.UUID]bool{}
	for i := range d.Unknown {
		unknown[d.Unknown[i].ID] = true
	}
	replaced := map[uuid.UUID]bool{}
	refused := map[metadata.TopicPartition][]metadata.RemoteSegment{}
	for _, b := range uploads {
		if tp := b.Segment.TopicPartition; unknown[b.Segment.ID] && a.causes[b.Segment.ID] == "" {
			refused[tp] = append(refused[tp], b.Segment)
			if a.hasLineage(b) && len(b.Lineage.Replaces) == 1 {
				replaced[b.Lineage.Replaces[0]] = true
			}
		}
	}

	for tp, segments := range refused {
		rows, err := a.manifest.UnreadSegments(ctx, tp)
		if err != nil {
			return err
		}
		for _, old := range rows {
			i := slices.IndexFunc(segments, func(by metadata.RemoteSegment) bool {
				return mayReplaceRemoved(&old, &by) && unknown[by.ID]
			})
			if i < 0 {
				continue
			}

			if !replaced[old.ID] {
				_, err = a.bucket.Stat(ctx, tiering.LogKey(&old))
			}
			if replaced[old.ID] || errors.Is(err, tiering.ErrNotFound) {
				err = a.manifest.AdoptRemoved(ctx, old, segments[i])
				delete(unknown, segments[i].ID)
			}
			if err != nil {
				return err
			}
		}
	}

	d.Unknown = slices.DeleteFunc(d.Unknown, func(s metadata.RemoteSegment) bool { return !unknown[s.ID] })
	return nil
}

// mayReplaceRemoved reports whether retention has removed old, and by may be its rewritten form.
func mayReplaceRemoved(old, by *metadata.RemoteSegment) bool {
	return old.BaseOffset == by.BaseOffset && old.EndOffset == by.EndOffset && old.LeaderEpoch <= by.LeaderEpoch &&
		old.State == metadata.SegmentDoomed && slices.Contains(metadata.RetentionReasons(), old.Reason)
}
