package rebuild

import (
	"context"
	"fmt"

	"varve/internal/config/feature"
	"varve/metadata"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/tier"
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

// storeFinalOffsets gives a final offset to each due partition that has the bucket in its ISR. Behind the fence, index
// has all its acknowledged records, unless the bucket has lost objects. The offset is what shows that.
func (r *tailReplayer) storeFinalOffsets(ctx context.Context, im *metadata.Image, index *replay.Index, rank int) error {
	var reported map[metadata.TopicPartition]tier.ReportedEnd
	if r.ReportedEnds != nil {
		var err error
		if reported, err = r.ReportedEnds(ctx); err != nil {
			return err
		}
	}

	ends := map[metadata.TopicPartition]int64{}
	for _, topic := range im.Topics {
		for _, p := range topic.Partitions {
			if tp := p.TopicPartition; p.BucketInSync && r.isDue(im, p) {
				ends[tp] = replay.CommittedEnd(index, tp, rank, reported[tp].End, reported[tp].LeaderEpoch)
			}
		}
	}
	if len(ends) == 0 {
		return nil
	}
	return r.Store.RaiseFinalOffsets(ctx, r.Config.Self, im, ends)
}
