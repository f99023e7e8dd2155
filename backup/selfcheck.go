package backup

import (
	"context"
	"errors"
	"time"

	"varve/tiering"
)

// checkBudget is how many parts the self-check reads after a checkpoint, for each minute of the interval. The next
// checkpoint waits for them.
const checkBudget = 32

// checkLast reads the next parts of the last checkpoint, and returns true once all were found sound.
//
// Each checkpoint refers to the parts of the one before that have not changed. So one lost part
// would spoil those of the rest of the day. If checkLast finds one, it has the next checkpoint store all
// rows again.
func (w *Writer) checkLast(ctx context.Context) bool {
	err := w.last.readParts(ctx, w.cfg.Bucket, checkBudget*max(1, int(w.cfg.Interval/time.Minute)))
	w.checking = err == nil && w.last.checked != ""
	switch {
	case isUnreadable(err):
		w.cfg.Logger.Warn("a backup of the metadata is damaged", "error", err,
			"hint", "the next one stores everything again: find out what deletes, changes or archives objects")
		w.last = &Checkpoint{Moment: w.last.Moment, Renewed: w.last.TakenAt}
	case err != nil && ctx.Err() == nil:
		w.cfg.Logger.Warn("old backups of the metadata not deleted", "error", err,
			"hint", "it is tried again in an hour: they only take up space")
	}
	return err == nil && !w.checking
}

// isUnreadable returns true if err says that an object of a checkpoint is broken, or that the store
// refuses to hand it out, as after a lifecycle rule has archived it. A store that is busy or away
// says nothing about the object.
func isUnreadable(err error) bool {
	_, refused := errors.AsType[*tiering.Refusal](err)
	return isBroken(err) || refused && !errors.Is(err, tiering.ErrUnavailable)
}

// readParts reads up to budget parts behind c.checked, and advances that. It returns a *CheckpointError if one is
// missing or damaged.
func (c *Checkpoint) readParts(ctx context.Context, bucket tiering.Bucket, budget int) error {
	for _, part := range c.parts() {
		if part.Key <= c.checked {
			continue
		}
		if budget--; budget < 0 {
			return nil
		}
		if _, err := part.read(ctx, bucket); err != nil {
			return err
		}
		c.checked = part.Key
	}
	c.checked = ""
	return nil
}
