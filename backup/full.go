package backup

import (
	"context"
	"errors"
	"time"
)

// makeFull is makeCheckpoint for a plan that reads a large table as a whole, although w.last could be continued.
// That may take many intervals, or fail each time. So it continues w.last meanwhile, and the recovery point keeps up.
func (w *Writer) makeFull(ctx context.Context, base *Checkpoint, plan readings) (*Checkpoint, error) {
	before, idleSince := w.last, w.clock()
	var offDuty error
	full, err := w.makeCheckpoint(ctx, base, plan, func() error {
		if w.cfg.Interval <= 0 || w.clock().Sub(idleSince) < w.cfg.Interval {
			return nil
		}
		if offDuty = w.checkDuty(ctx); offDuty == nil {
			w.saveChanges(ctx)
			idleSince = w.clock()
		}
		return offDuty
	})
	if err != nil && offDuty == nil && ctx.Err() == nil && w.checkDuty(ctx) == nil {
		w.saveChanges(ctx)
	}
	if err != nil || w.last == before || !plan.isSound(base, full) {
		return full, err
	}

	// A restore takes the newest index, so the full checkpoint has to catch up before it gets one.
	return w.makeChanges(ctx, full)
}

// saveChanges writes a checkpoint that continues w.last. A failure is no reason to give up the full one.
func (w *Writer) saveChanges(ctx context.Context) {
	began := time.Now()
	next, err := w.makeChanges(ctx, w.last)
	if err == nil {
		err = w.publish(ctx, next)
	}
	if err == nil {
		w.saved.Store(&began)
	} else if ctx.Err() == nil {
		w.cfg.Logger.Warn("no backup of the metadata written beside the full one", "error", err,
			"hint", "it is tried again: a restore would know less of the last minutes")
	}
}

// makeChanges makes a checkpoint that adds to base, however much has changed.
func (w *Writer) makeChanges(ctx context.Context, base *Checkpoint) (*Checkpoint, error) {
	next, err := w.makeCheckpoint(ctx, base, planTables(base, planChanges), nil)
	if err == nil && !next.follows(base) {
		return nil, errors.New("the history, schema or clock of Postgres has changed during the backup")
	}
	return next, err
}
