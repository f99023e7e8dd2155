package kafkaops

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reportTimeout is how long a leader may take to report sizes and other figures.
const reportTimeout = 5 * time.Second

// Direct sends requests to the leaders unchanged, and without retries.
func Direct(client *kgo.Client) Leaders {
	return func(id int32) kmsg.Requestor { return client.Broker(int(id)) }
}

// listTags sends each leader a ListOffsets request with the field that add sets, and returns the
// tagged fields of the partitions in the responses.
func listTags(ctx context.Context, leaders Leaders, partitions []PartitionInfo,
	add func(*kmsg.Tags)) map[PartitionName]kmsg.Tags {
	led := map[int32][]PartitionName{}
	for _, p := range partitions {
		if p.Leader >= 0 {
			led[p.Leader] = append(led[p.Leader], p.PartitionName)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	tags := map[PartitionName]kmsg.Tags{}
	var mu sync.Mutex // guards tags
	var requests sync.WaitGroup
	for leader, names := range led {
		requests.Go(func() {
			req := listOffsetsRequest(names, EarliestLocal, false)
			req.TimeoutMillis = int32(reportTimeout.Milliseconds() / 2)
			add(&req.UnknownTags)
			resp, err := req.RequestWith(ctx, leaders(leader))
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					tags[PartitionName{t.Topic, p.Partition}] = p.UnknownTags
				}
			}
		})
	}
	requests.Wait()
	return tags
}
