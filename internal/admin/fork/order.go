package fork

import (
	"context"
	"math"
	"time"

	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// checkTimeOrder looks for records that are older than the fork's time, and follow its end.
func (f *forkRun) checkTimeOrder(ctx context.Context, im *metadata.Image,
	partitions []*forkedPartition) kafkaops.TimeOrder {
	if f.until == math.MaxInt64 {
		return kafkaops.TimeOrder{}
	}
	var cuts []kafkaops.Cut
	for _, p := range partitions {
		tp := p.TopicPartition
		if _, named := f.ends[tp.Partition]; named {
			continue
		}
		cuts = append(cuts, kafkaops.Cut{PartitionInfo: f.infoOf(p), Offset: max(p.start, p.end),
			IsLowerBound: p.more || !p.cut})
	}

	leaders, end := f.Connect(im)
	defer end()
	return kafkaops.CheckTimeOrder(ctx, leaders, f.Index, time.UnixMilli(f.until), cuts)
}
