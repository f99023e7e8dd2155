package kafkaops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
)

// BucketInSync returns for partitions whether the bucket has all their committed records. That is unknown (nil) if the
// broker does not respond, or runs an earlier version.
func BucketInSync(ctx context.Context, broker kmsg.Requestor, partitions []PartitionInfo) map[PartitionName]*bool {
	if len(partitions) == 0 { // a request without topics would stand for all
		return nil
	}
	req := kmsg.NewPtrMetadataRequest()
	protocol.BucketInSync.Set(&req.UnknownTags, nil)
	named := map[string]bool{}
	for _, p := range partitions {
		if !named[p.Topic] {
			named[p.Topic] = true
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &p.Topic})
		}
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil
	}

	all := map[PartitionName]*bool{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			var inSync bool
			if t.Topic != nil && protocol.BucketInSync.GetJSON(&p.UnknownTags, &inSync) == nil {
				all[PartitionName{*t.Topic, p.Partition}] = &inSync
			}
		}
	}
	return all
}
