package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/internal/inventory"
	"varve/internal/inventory/gc"
	"varve/metadata"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

const (
	sweepBatch = 500
	// ledgerKept is how long Postgres knows which segments were deleted, and why.
	ledgerKept = 7 * 24 * time.Hour
	pruneBatch = 10_000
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
	return cmp.Or(err, s.GC.Check(inventory.Segments))
}

// prune forgets deletions of long ago.
func (s *Sweeper) prune(ctx context.Context) error {
	for !s.Now().IsZero() {
		n, err := s.Store.PruneLedger(ctx, ledgerKept, pruneBatch)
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
	for s.Ownership.Confirm(ctx) && s.GC.Check(inventory.Segments) == nil {
		// Postgres tells the grace by its own clock
		segments, more, err := s.Store.SegmentsToDelete(ctx, s.Config.DeleteGrace, s.Config.IntentGrace,
			sweepBatch)
		if err != nil || len(segments) == 0 && !more {
			return errors.Join(refused, err)
		}
		if len(segments) == 0 {
			continue
		}

		gone, err := s.collect(ctx, segments)
		if err != nil && !errors.Is(err, jobs.ErrSkipped) {
			refused = fmt.Errorf("deleting the objects of %d segments: %w", len(segments)-len(gone), err)
		}

		// A store that deletes nothing is left alone until the next sweep.
		if len(gone) == 0 {
			return refused
		}

		// Segments whose objects are still there stay doomed. Postgres returns them
		// again when this claim has expired.
		if err := s.Store.MarkGone(ctx, gone); err != nil {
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

// collect returns the segments whose objects are gone. err is why the others are still there.
func (s *Sweeper) collect(ctx context.Context, segments []metadata.RemoteSegment) (gone []uuid.UUID, err error) {
	garbage := make([]gc.Garbage, len(segments))
	for i := range segments {
		if segments[i].Shares == nil { // else its keys are those of another segment
			garbage[i].Keys = []string{segment.LogKey(&segments[i]), segment.IdxKey(&segments[i])}
		}
	}
	err = s.GC.Collect(ctx, inventory.Segments, garbage)
	for i, g := range garbage {
		if g.Deleted {
			gone = append(gone, segments[i].ID)
		}
	}
	if garbage[0].Tried() {
		s.Metrics.Activities.AddDeletions(segments, gone)
	}
	return gone, err
}
