// Package erasuretag carries what erasures have done to a partition in a tagged field of DescribeCluster, so that
// a Kafka client can avoid writing erased records back.
package erasuretag

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// tag has the JSON of a metadata.TopicPartition in a request, and of a metadata.ErasureSummary in its response.
const tag = 0x76617265

// Ask returns the summary of a partition. It needs READ on the topic.
func Ask(ctx context.Context, client kmsg.Requestor, tp metadata.TopicPartition) (metadata.ErasureSummary, error) {
	var summary metadata.ErasureSummary
	req := kmsg.NewPtrDescribeClusterRequest()
	set(&req.UnknownTags, tp)
	resp, err := req.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil && !get(&resp.UnknownTags, &summary) {
		err = errors.New("the broker does not report erasures: it is not Varve, or needs an upgrade")
	}
	return summary, err
}

// Asked returns the partition that req asks about, if it does.
func Asked(req *kmsg.DescribeClusterRequest) (tp metadata.TopicPartition, asked bool) {
	asked = get(&req.UnknownTags, &tp)
	return tp, asked
}

// Respond adds summary to resp.
func Respond(resp *kmsg.DescribeClusterResponse, summary metadata.ErasureSummary) {
	set(&resp.UnknownTags, summary)
}

func set(tags *kmsg.Tags, value any) {
	encoded, _ := json.Marshal(value) // both types always encode
	tags.Set(tag, encoded)
}

func get(tags *kmsg.Tags, value any) (found bool) {
	tags.Each(func(key uint32, encoded []byte) { found = found || key == tag && json.Unmarshal(encoded, value) == nil })
	return found
}
