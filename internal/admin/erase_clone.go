package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"varve/internal/bucket/buckets"
	"varve/tiering"
)

// addSource corrects the receipt of a clone's erasure that has ended. A clone no longer serves the objects
// that it has replaced, but cannot delete those of its source.
func (s *Service) addSource(ctx context.Context, r *Receipt) error {
	clonedFrom, err := s.Store.ClonedFrom(ctx)
	if err != nil || clonedFrom == uuid.Nil || r.DoneAt == nil || r.DryRun {
		return err
	}
	bucket, err := s.OwnBucket(ctx)
	if err != nil {
		return fmt.Errorf("the receipt of a clone needs its source's bucket: %w", err)
	}

	why := "objects with such records stay in the bucket of cluster " + clonedFrom.String() +
		", which this clone only reads: erase the keys there, too"
	kept := false
	for i := range r.Places {
		p := &r.Places[i]
		if p.Object == "" {
			continue
		}
		_, err := bucket.Source().Stat(ctx, p.Object)
		if err == nil {
			p.State, p.KeptBecause, kept = "kept", why, true
		} else if !errors.Is(err, tiering.ErrNotFound) {
			return buckets.Explain(err)
		}
	}
	if kept {
		r.Complete = false
		r.Left = append(r.Left, why)
	}
	return nil
}
