package rebuild

import (
	"context"
	"fmt"

	"varve/internal/config/feature"
	"varve/metadata"
	"varve/tiering/internal/replay"
)

// fence stops all leaders from acknowledging through the bucket that have not seen im. It has to come before the tail
// is listed. isFenced is false if that cannot be relied on.
func (r *tailReplayer) fence(ctx context.Context, im *metadata.Image) (isFenced bool, err error) {
	if im.CheckLevel(feature.BucketInSync) != nil {
		return false, nil
	}

	if isFenced, err = r.Fences.CanFence(ctx); err == nil {
		err = r.Fences.Raise(ctx, im.Version)
	}
	if err != nil {
		return false, fmt.Errorf("fencing former leaders in the bucket: %w", err)
	}
	return isFenced, nil
}

// storeFinalOffsets gives a final offset to each member that has the bucket in its ISR. Behind the fence, index has all
// its acknowledged records, unless the bucket has lost objects. The offset is what shows that. A partial log has
// its own already, and the index would also show what that has committed since.
func (p *pass) storeFinalOffsets(ctx context.Context, batch []*member, index *replay.Index) error {
	ends := map[metadata.TopicPartition]int64{}
	for _, m := range batch {
		if tp := m.TopicPartition; p.isFenced && p.image.Partition(tp).BucketInSync && m.below == 0 {
			ends[tp] = replay.CommittedEnd(index, tp, p.rank, p.reported[tp].End, p.reported[tp].LeaderEpoch)
		}
	}
	if len(ends) == 0 {
		return nil
	}
	return p.Store.RaiseFinalOffsets(ctx, p.Config.Self, p.image, ends)
}
