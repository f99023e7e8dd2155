package restore

import (
	"context"
	"maps"
	"slices"

	"varve/internal/store/losses"
)

// recordLosses has the restored cluster show what the restore could not bring back, until somebody accepts it.
func (r *run) recordLosses(ctx context.Context) error {
	if !r.DisksLost { // the disks may fill the holes
		return r.store.PlanRestoredLogs(ctx, !r.Clone, nil)
	}
	holes, err := r.store.Holes(ctx, nil)
	if err != nil {
		return err
	}
	im, err := r.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	var gaps []losses.Loss
	for _, h := range holes {
		if t := im.ByName[h.Topic]; t != nil {
			gaps = append(gaps, losses.Loss{TopicID: t.ID, Partition: h.Partition, LeaderEpoch: -1, First: h.From,
				End: &h.To, Cause: losses.Gap})
		}
	}
	return r.store.PlanRestoredLogs(ctx, !r.Clone, gaps, slices.Collect(maps.Keys(r.complete))...)
}
