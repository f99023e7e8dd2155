package backup

import (
	"context"
	"time"

	"varve/tiering"
)

// Reconcile lists bucket, and reconciles m with it.
func Reconcile(ctx context.Context, bucket tiering.Bucket, m Manifest) (Differences, error) {
	survey := BeginSurvey(ctx, bucket)
	defer survey.Stop()
	return survey.Reconcile(ctx, m)
}

// RunOnce does what Run repeats on the controller.
func (d *Driller) RunOnce(ctx context.Context) error { return d.drillIfDue(ctx) }

// ThinOut does what Run does after it has saved a checkpoint.
func (w *Writer) ThinOut(ctx context.Context) { w.thinOut(ctx) }

// SetPatience says for how long ThinOut copies offsets at each call. With 0 it copies those of one
// checkpoint.
func (w *Writer) SetPatience(d time.Duration) { w.patience = d }

// SetClock replaces the clock by which w measures how long a checkpoint takes.
func (w *Writer) SetClock(now func() time.Time) { w.clock = now }
