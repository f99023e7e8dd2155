package erase

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/google/uuid"

	"varve/internal/bucket/buckets"
	"varve/metadata"
	"varve/tiering"
)

// addSource corrects the receipt of a clone's erasure that has ended. A clone no longer serves the objects
// that it has replaced, but cannot delete those of its source.
func (e *Eraser) addSource(ctx context.Context, r *Receipt) error {
	clonedFrom, err := e.cfg.Store.ClonedFrom(ctx)
	if err != nil || clonedFrom == uuid.Nil || r.DoneAt == nil || r.DryRun {
		return err
	}
	bucket, err := e.cfg.OpenBucket(ctx)
	if err != nil {
		return fmt.Errorf("the receipt of a clone needs its source's bucket: %w", err)
	}

	why := "objects with such records stay in the bucket of cluster " + clonedFrom.String() +
		", which this clone only reads: erase the keys there, too"
	unsure := "cluster " + clonedFrom.String() + ", which this clone only reads, has merged objects that had such " +
		"records: only the receipt of an erasure there can tell whether they are gone"
	source := sourceObjects{bucket.Source(), map[string][]metadata.RemoteSegment{}}
	for i := range r.Places {
		p := &r.Places[i]
		if p.Object == "" {
			continue
		}
		_, err := source.Stat(ctx, p.Object)
		kept, because := true, why
		if errors.Is(err, tiering.ErrNotFound) {
			kept, err = source.hasMerged(ctx, p.Object)
			because = unsure
		}
		if err != nil {
			return buckets.Explain(err)
		}
		if kept {
			p.State, p.KeptBecause, r.Complete = "kept", because, false
			if !slices.Contains(r.Left, because) {
				r.Left = append(r.Left, because)
			}
		}
	}
	return nil
}

// sourceObjects is the bucket of a clone's source.
type sourceObjects struct {
	tiering.Bucket
	listed map[string][]metadata.RemoteSegment // by the prefix of their partition
}

// hasMerged reports whether the result of a merge has the offsets of the segment with this key, and may descend from
// it. The clone's own segments have later leader epochs.
func (s sourceObjects) hasMerged(ctx context.Context, key string) (bool, error) {
	input, _, ok := tiering.ParseKey(key)
	if !ok {
		return false, nil
	}
	prefix := path.Dir(key) + "/"
	if _, known := s.listed[prefix]; !known {
		s.listed[prefix] = nil
		err := s.List(ctx, prefix, "", func(o tiering.ObjectInfo) bool {
			if row, isLog, ok := tiering.ParseKey(o.Key); ok && !isLog {
				row.IdxBytes = o.Size
				s.listed[prefix] = append(s.listed[prefix], row)
			}
			return true
		})
		if err != nil {
			return false, err
		}
	}
	for _, row := range s.listed[prefix] {
		if row.BaseOffset > input.BaseOffset || row.EndOffset < input.EndOffset || row.LeaderEpoch < input.LeaderEpoch {
			continue
		}
		b, err := tiering.Describe(ctx, s.Bucket, row)
		if err != nil || b.Lineage != nil && b.Lineage.Cause == metadata.CauseMerge {
			return err == nil, err
		}
	}
	return false, nil
}
