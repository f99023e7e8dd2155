package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

const (
	sweepBatch = 500
	// ledgerKept is how long Postgres knows which segments were deleted, and why.
	ledgerKept = 7 * 24 * time.Hour
	pruneBatch = 10_000
	// maxRefusals is how many more deletions may fail than succeed before a sweep ends.
	maxRefusals = 10
)

// A Sweeper deletes objects from the bucket. It is safe for concurrent use.
type Sweeper struct{ *tier.State }

// Sweep deletes from the bucket what may be deleted now, and forgets deletions of long ago.
// Any number of brokers may sweep at a time.
func (s *Sweeper) Sweep(ctx context.Context) error {
	return errors.Join(s.DeleteDue(ctx), s.prune(ctx))
}

// SweepPass is Sweep as a job.
func (s *Sweeper) SweepPass(ctx context.Context) error {
	err := s.Sweep(ctx)
	if err != nil && ctx.Err() == nil {
		s.Metrics.Errors.WithLabelValues("sweep").Inc()
	}
	if err == nil && (s.Config.Refused() || s.Ownership.Evicted() || s.Now().IsZero()) {
		return jobs.ErrSkipped
	}
	return err
}

// prune forgets deletions of long ago.
func (s *Sweeper) prune(ctx context.Context) error {
	for !s.Now().IsZero() {
		n, err := s.Config.Ledger.PruneLedger(ctx, ledgerKept, pruneBatch)
		if err != nil || n < pruneBatch {
			return err
		}
	}
	return nil
}

// DeleteDue deletes the objects of doomed segments and of uploads that were given up, as the manifest
// names them. Nothing else in the bucket is touched.
func (s *Sweeper) DeleteDue(ctx context.Context) error {
	var refused error
	for !s.Config.Refused() && s.Ownership.Confirm(ctx) && !s.Now().IsZero() {
		// Postgres tells the grace by its own clock
		segments, more, err := s.Config.Ledger.SegmentsToDelete(ctx, s.Config.DeleteGrace, s.Config.IntentGrace,
			sweepBatch)
		if err != nil || len(segments) == 0 && !more {
			return errors.Join(refused, err)
		}
		if len(segments) == 0 {
			continue
		}

		// A cluster that was restored from the bucket may need these objects.
		if err := s.Ownership.Prove(ctx); err != nil {
			return errors.Join(refused, err)
		}
		gone, err := s.deleteObjects(ctx, segments)
		s.Metrics.Activities.AddDeletions(segments, gone)
		if err != nil {
			refused = fmt.Errorf("deleting the objects of %d segments: %w", len(segments)-len(gone), err)
		}

		// A store that deletes nothing is left alone until the next sweep.
		if len(gone) == 0 {
			return refused
		}

		// Segments whose objects are still there stay doomed. Postgres returns them
		// again when this claim has expired.
		if err := s.Config.Ledger.MarkGone(ctx, gone); err != nil {
			return errors.Join(refused, err)
		}
		s.Metrics.Deleted.Add(float64(len(gone)))
		s.Log.Info("deleted segments from the bucket", "segments", len(gone))

		if len(segments) < sweepBatch && !more {
			return refused
		}
	}
	return refused
}

// deleteObjects deletes the objects of segments, and returns the segments whose objects are gone.
// err is why the others are still there. An object that the store keeps, because it is locked for
// example, does not hold up the others. A store that deletes nothing is left alone after
// maxRefusals objects.
func (s *Sweeper) deleteObjects(ctx context.Context, segments []metadata.RemoteSegment) (gone []uuid.UUID, err error) {
	remove := func(segments []metadata.RemoteSegment) error {
		keys := make([]string, 0, 2*len(segments))
		for i := range segments {
			if segments[i].Shares == nil { // else its keys are those of another segment
				keys = append(keys, segment.LogKey(&segments[i]), segment.IdxKey(&segments[i]))
			}
		}
		if len(keys) > 0 {
			if err := s.Config.Bucket.Delete(ctx, keys); err != nil {
				return err
			}
		}
		for i := range segments {
			gone = append(gone, segments[i].ID)
		}
		return nil
	}

	if err = remove(segments); err == nil || len(segments) == 1 {
		return gone, err
	}

	// The store refuses at least one of them, and does not say which.
	refusals := 0
	for i := range segments {
		one := remove(segments[i : i+1])
		if one == nil {
			continue
		}
		err = one
		if refusals++; refusals-len(gone) >= maxRefusals {
			break
		}
	}
	return gone, err
}
