package logcopy

import (
	"context"
	"slices"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// findSeam returns the seam of p's log and rows, the live segments that has describes. It returns
// the zero value if the log needs none, or if the bucket shows none yet.
func (c *Copier) findSeam(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment,
	has tier.Coverage) tier.Seam {
	thinned := p.Log().Thinned()
	if thinned <= p.Log().FirstSegment() || has.Copied || !p.Config().RemoteStorage {
		return tier.Seam{}
	}
	isWitness := func(r metadata.RemoteSegment) bool { return r.ID == has.Seam.Witness }
	if has.Seam.Thinned == thinned && slices.ContainsFunc(rows, isWitness) {
		return has.Seam
	}

	// Uploads must go on if a bundle cannot be read. The next pass asks again.
	epochs := p.Log().Epochs()
	for i := manifest.SegmentOf(rows, thinned-1); i < len(rows); i++ {
		if !knowsAllOpen(rows, i, epochs) {
			continue
		}
		state, err := segment.FetchState(ctx, c.Config.Bucket, &rows[i])
		c.NoteDamage(ctx, &rows[i], err)
		if err != nil && !c.Ownership.IsLost(ctx, err) {
			return tier.Seam{}
		}
		if err != nil || state.MayLackOpen && i < len(rows)-1 {
			continue
		}
		if !segment.IsOpenBelow(state.Producers, thinned) {
			return tier.Seam{Thinned: thinned, From: rows[i].EndOffset, Witness: rows[i].ID}
		}
	}
	return tier.Seam{}
}

// knowsAllOpen reports whether the producer snapshot of rows[i] has every transaction that is open
// at its end. rows are the live segments, and epochs are those of a log with the same history.
//
// What the uploader did not know had ended when it began to lead. The last segment always reaches
// that far (see planOf).
func knowsAllOpen(rows []metadata.RemoteSegment, i int, epochs []commitlog.EpochEntry) bool {
	led := slices.IndexFunc(epochs, func(e commitlog.EpochEntry) bool { return e.Epoch >= rows[i].LeaderEpoch })
	return i == len(rows)-1 || led >= 0 && epochs[led].StartOffset <= rows[i].EndOffset
}
