package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/kafkaops"
	"varve/metadata"
)

// endOffsetsTimeout is how long a silent leader may delay the lag of the other partitions.
const endOffsetsTimeout = 2 * time.Second

// endOffsets is group.Config.EndOffsets.
func (b *broker) endOffsets(ctx context.Context, tps []metadata.TopicPartition) map[metadata.TopicPartition]int64 {
	ctx, cancel := context.WithTimeout(ctx, endOffsetsTimeout)
	defer cancel()
	leaders := func(id int32) kmsg.Requestor {
		return kafkaops.RequestFunc(func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
			req.SetVersion(7)
			return b.slowPeers.Ask(ctx, metadata.BrokerID(id), req)
		})
	}
	ends, err := kafkaops.HighWatermarks(ctx, leaders, b.publisher.Image(), tps)
	if err != nil {
		b.log.Debug("lag of a share group is not known", "error", err)
	}
	return ends
}
