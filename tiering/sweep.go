package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/internal/jobs"
	"varve/metadata"
)

const (
	// deleteGrace is how long a doomed segment's objects stay: longer than any fetch that may still
	// read them.
	deleteGrace = 2 * time.Minute
	// IntentGrace is how old an unfinished upload must be before its objects are taken for orphans:
	// long enough for 1 GiB at 100 KB/s.
	IntentGrace = 4 * time.Hour
	sweepBatch  = 500
	// ledgerKept is how long Postgres knows which segments were deleted, and why.
	ledgerKept = 7 * 24 * time.Hour
	pruneBatch = 10_000
	// maxRefusals is how many more deletions may fail than succeed before a sweep ends.
	maxRefusals = 10
)

// Sweep deletes from the bucket what may be deleted now, and forgets deletions of long ago. Run
// calls it at each RetentionInterval. Any number of brokers may sweep at a time.
func (m *Manager) Sweep(ctx context.Context) error { return errors.Join(m.sweep(ctx), m.prune(ctx)) }

// sweepPass is Sweep as a job.
func (m *Manager) sweepPass(ctx context.Context) error {
	err := m.Sweep(ctx)
	if err != nil && ctx.Err() == nil {
		m.metrics.errors.WithLabelValues("sweep").Inc()
	}
	if err == nil && (m.cfg.Refused() || m.evicted.Load() || m.now().IsZero()) {
		return jobs.ErrSkipped
	}
	return err
}

// prune forgets deletions of long ago.
func (m *Manager) prune(ctx context.Context) error {
	for !m.now().IsZero() {
		n, err := m.cfg.Ledger.PruneLedger(ctx, ledgerKept, pruneBatch)
		if err != nil || n < pruneBatch {
			return err
		}
	}
	return nil
}

// sweep deletes the objects of doomed segments and of uploads that were given up, as the manifest
// names them. Nothing else in the bucket is touched.
func (m *Manager) sweep(ctx context.Context) error {
	var refused error
	for !m.cfg.Refused() && m.ConfirmOwnership(ctx) && !m.now().IsZero() { // Postgres tells the grace by its own clock
		segments, more, err := m.cfg.Ledger.SegmentsToDelete(ctx, m.cfg.DeleteGrace, m.cfg.IntentGrace, sweepBatch)
		if err != nil || len(segments) == 0 && !more {
			return errors.Join(refused, err)
		}
		if len(segments) == 0 {
			continue
		}

		// A cluster that was restored from the bucket may need these objects.
		if err := m.ProveOwnership(ctx); err != nil {
			return errors.Join(refused, err)
		}
		gone, err := m.deleteObjects(ctx, segments)
		m.metrics.activities.addDeletions(segments, gone)
		if err != nil {
			refused = fmt.Errorf("deleting the objects of %d segments: %w", len(segments)-len(gone), err)
		}

		// A store that deletes nothing is left alone until the next sweep.
		if len(gone) == 0 {
			return refused
		}

		// Segments whose objects are still there stay doomed. Postgres returns them
		// again when this claim has expired.
		if err := m.cfg.Ledger.MarkGone(ctx, gone); err != nil {
			return errors.Join(refused, err)
		}
		m.metrics.deleted.Add(float64(len(gone)))
		m.log.Info("deleted segments from the bucket", "segments", len(gone))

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
func (m *Manager) deleteObjects(ctx context.Context, segments []metadata.RemoteSegment) (gone []uuid.UUID, err error) {
	remove := func(segments []metadata.RemoteSegment) error {
		keys := make([]string, 0, 2*len(segments))
		for i := range segments {
			if segments[i].Shares == nil { // else its keys are those of another segment
				keys = append(keys, LogKey(&segments[i]), IdxKey(&segments[i]))
			}
		}
		if len(keys) > 0 {
			if err := m.cfg.Bucket.Delete(ctx, keys); err != nil {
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
