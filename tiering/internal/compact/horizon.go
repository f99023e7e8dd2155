package compact

import (
	"context"
	"time"

	"varve/internal/bucket/compaction"
	"varve/internal/config"
	"varve/internal/inventory/tombstone"
	"varve/internal/table"
)

// A finished pass has removed every value that a tombstone below its end deletes. But older objects still have these
// values, and a restore, a repair or a fork may use them. So the pass only leaves a pending horizon. Tombstones go in a
// later pass, once those objects are deleted.

// advanceHorizon makes the pending horizon the one in force, if it is old enough and nothing is left from before it.
// Otherwise it returns when to ask again; zero: none is pending.
func (t *turn) advanceHorizon(ctx context.Context) (retry time.Time, err error) {
	pending := t.state.Pending
	if pending.Offset == 0 {
		return time.Time{}, nil
	}
	if !t.isExpired(pending) {
		return pending.At.Add(config.Milliseconds(t.backlog.config.DeleteRetentionMs)), nil
	}

	left, err := t.Store.CompactionLeftovers(ctx, t.partition.Key(), t.state.Horizon.At, pending.At)
	if err != nil || left.Undeleted {
		return t.backlog.now.Add(min(t.TaskInterval, t.RetentionInterval)), err
	}
	for i := range left.Shared {
		if err := t.PutTombstone(ctx, tombstone.Of(&left.Shared[i])); err != nil {
			return time.Time{}, err
		}
	}

	t.state.Horizon = pending
	t.state.Pending = compaction.Horizon{}
	return time.Time{}, nil
}

// isExpired reports whether consumers have had delete.retention.ms since h. It is false while a clock may be wrong.
func (t *turn) isExpired(h compaction.Horizon) bool {
	retention := config.Milliseconds(t.backlog.config.DeleteRetentionMs)
	return !t.Now().IsZero() && t.backlog.now.Sub(h.At) >= retention
}

// horizon returns the one for a pass that begins now. A latest-value table needs the tombstones that it has not got.
func (t *turn) horizon(ctx context.Context) (compaction.Horizon, error) {
	h := t.state.Horizon
	if h.Offset == 0 || !t.isExpired(h) { // the setting may have grown
		return compaction.Horizon{}, nil
	}
	converted, err := t.converted(ctx)
	h.Offset = min(h.Offset, converted.Latest)
	return h, err
}

func (t *turn) converted(ctx context.Context) (table.Converted, error) {
	if t.Converted == nil {
		return table.Converted{All: table.NoTable, Latest: table.NoTable}, nil
	}
	return t.Converted(ctx, t.partition.Key())
}

// leavePending notes the horizon that a finished pass allows, unless an earlier one waits: it would never come into
// force if each pass replaced it.
func (t *turn) leavePending(ctx context.Context, offset int64) error {
	if t.state.Pending.Offset > 0 {
		return nil
	}

	// The pass has left out the segments below the log start. The horizon waits for them only if they are doomed by
	// now.
	first, err := t.Manifest.LiveSegments(ctx, t.partition.Key(), 0, 1)
	if err != nil || len(first) > 0 && first[0].EndOffset <= t.partition.Offsets().LogStart {
		return err
	}
	t.state.Pending = compaction.Horizon{Offset: offset}
	return nil
}
