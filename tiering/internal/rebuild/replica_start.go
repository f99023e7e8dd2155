package rebuild

import (
	"context"
	"errors"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// ReplicaStart is tiering.Manager.ReplicaStart.
func (r *Restorer) ReplicaStart(ctx context.Context, tp metadata.TopicPartition,
	from int64) (int64, []commitlog.EpochEntry, []byte, error) {
	// The rows may not say what the bucket has.
	if r.Config.Refused() || r.Ownership.Evicted() || r.IsRestorePending() {
		return from, nil, nil, nil
	}
	rows, err := r.reliableRows(ctx, tp, from)
	if err != nil || len(rows) == 0 {
		return from, nil, nil, err
	}

	// A segment with a lost index counts as damaged, like those that reliableRows leaves out. The leader has its
	// records, and the replica copies them.
	ends := r.Ends()
	ends.IndexOnly = true
	state, err := ends.Read(ctx, rows)
	if errors.Is(err, manifest.ErrNoState) {
		return from, nil, nil, nil
	}
	if err != nil || state.MayLackOpen {
		return from, nil, nil, err
	}
	return state.Offset, state.Epochs, state.OwnProducers(), nil
}

// reliableRows returns the live segments from offset from on whose records need no local copy. The
// rules are those of trimming: they end before the first gap, the first upload that a standby of
// Postgres may not know, and the first damaged segment.
func (r *Restorer) reliableRows(ctx context.Context, tp metadata.TopicPartition,
	from int64) ([]metadata.RemoteSegment, error) {
	rows, err := r.Catalog.ReadFrom(ctx, tp, from)
	if err != nil || len(rows) == 0 || manifest.IsCopy(rows, 0) {
		return nil, err
	}

	end := tier.SettledEnd(rows, r.Config.StandbyLag, r.Now())
	if gaps := manifest.PassedGaps(rows, from, from); len(gaps) > 0 {
		end = min(end, gaps[0].From)
	}
	before := metadata.RemoteSegment{TopicPartition: tp, BaseOffset: rows[0].BaseOffset - 1}
	damaged, err := r.Store.DamagedSegments(ctx, before, 1)
	if err != nil {
		return nil, err
	}
	if len(damaged) > 0 && damaged[0].TopicPartition == tp {
		end = min(end, damaged[0].BaseOffset)
	}
	return rows[:manifest.SegmentOf(rows, end)], nil
}
