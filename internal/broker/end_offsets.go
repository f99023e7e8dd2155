package broker

import (
	"context"
	"time"

	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// endOffsetsTimeout is how long a silent leader may delay the lag of the other partitions.
const endOffsetsTimeout = 2 * time.Second

// endOffsets is group.Config.EndOffsets.
func (b *broker) endOffsets(ctx context.Context, tps []metadata.TopicPartition) map[metadata.TopicPartition]int64 {
	ctx, cancel := context.WithTimeout(ctx, endOffsetsTimeout)
	defer cancel()
	ends, err := kafkaops.HighWatermarks(ctx, kafkaops.PeerLeaders(b.slowPeers.Ask), b.publisher.Image(), tps)
	if err != nil {
		b.log.Debug("lag of a share group is not known", "error", err)
	}
	return ends
}
