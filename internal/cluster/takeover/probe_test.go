package takeover

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// deadPeers refuses all but broker 4.
type deadPeers struct{}

func (deadPeers) Ask(_ context.Context, id metadata.BrokerID, _ kmsg.Request) (kmsg.Response, error) {
	if id == 4 {
		return nil, nil
	}
	return nil, syscall.ECONNREFUSED
}

func TestOnlyLeadersThatTheBucketCanReplaceAreProbed(t *testing.T) {
	t.Parallel()
	type ids = []metadata.BrokerID
	im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{1: {}, 2: {}, 3: {}, 4: {}, 5: {},
		6: {Fenced: true}},
		Topics: map[metadata.TopicID]*metadata.Topic{{}: {Partitions: []*metadata.Partition{
			{Leader: 1, ISR: ids{1}},
			{Leader: 2, ISR: ids{2, 3}, BucketInSync: true},
			{Leader: 4, ISR: ids{4}, BucketInSync: true},
			{Leader: 5, ISR: ids{5}, BucketInSync: true}}}}}

	for self, want := range map[metadata.BrokerID]ids{1: {5}, 2: {5}, 3: nil, 4: nil, 5: nil, 6: nil} {
		var mu sync.Mutex
		var suspects ids
		job := NewProbeJob(ProbeConfig{Self: self, Image: func() *metadata.Image { return im }, Peers: deadPeers{},
			Suspect: func(id metadata.BrokerID) {
				mu.Lock()
				defer mu.Unlock()
				suspects = append(suspects, id)
			}})
		if err := job.RunOnce(t.Context()); err != nil || !slices.Equal(suspects, want) {
			t.Errorf("broker %d suspects %v (%v), want %v", self, suspects, err, want)
		}
	}
}
