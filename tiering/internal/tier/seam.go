package tier

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A seam says where a log that was compacted may begin once its topic is not compacted any more.
//
// The log may have been copied from one that had lost the records of an aborted transaction. Then
// its index does not list that transaction, although the bucket may have the records. Readers of
// the bucket learn from the log of every marker behind its beginning. So the log must not begin
// within such a transaction.
type seam struct {
	Thinned int64     // the log's Thinned for which this holds; 0: no seam is known
	From    int64     // all transactions in the bucket that began below thinned have ended here
	witness uuid.UUID // the segment that ends at from
}

// findSeam returns the seam of p's log and rows, the live segments that has describes. It returns
// the zero value if the log needs none, or if the bucket shows none yet.
func (s *State) findSeam(ctx context.Context, p Partition, rows []metadata.RemoteSegment, has Coverage) seam {
	thinned := p.Log().Thinned()
	if thinned <= p.Log().FirstSegment() || has.Copied || !p.Config().RemoteStorage {
		return seam{}
	}
	isWitness := func(r metadata.RemoteSegment) bool { return r.ID == has.Seam.witness }
	if has.Seam.Thinned == thinned && slices.ContainsFunc(rows, isWitness) {
		return has.Seam
	}

	// Uploads must go on if a bundle cannot be read. The next pass asks again.
	epochs := p.Log().Epochs()
	for i := manifest.SegmentOf(rows, thinned-1); i < len(rows); i++ {
		if !knowsAllOpen(rows, i, epochs) {
			continue
		}
		state, err := segment.FetchState(ctx, s.Config.Bucket, &rows[i])
		s.NoteDamage(ctx, &rows[i], err)
		if err != nil && !s.Ownership.IsLost(ctx, err) {
			return seam{}
		}
		if err != nil || state.MayLackOpen && i < len(rows)-1 {
			continue
		}
		if !segment.IsOpenBelow(state.Producers, thinned) {
			return seam{Thinned: thinned, From: rows[i].EndOffset, witness: rows[i].ID}
		}
	}
	return seam{}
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
