//go:build e2e

package upgrade

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
	"varve/internal/test/testshare"
)

const queue = "queue" // a topic and its share group

// checkQueuesRefused wants no upgraded broker to begin a share group, which the release could not read.
func (c *cluster) checkQueuesRefused(upgraded []int) {
	c.t.Helper()
	ctx := c.t.Context()
	for _, id := range upgraded {
		join := kmsg.ShareGroupHeartbeatRequest{GroupID: queue, MemberID: "m", SubscribedTopicNames: []string{queue}}
		joined, err := join.RequestWith(ctx, c.client.Broker(id))
		c.must(err)
		fetch := kmsg.ShareFetchRequest{GroupID: new(queue), MemberID: new("m")}
		fetched, err := fetch.RequestWith(ctx, c.client.Broker(id))
		c.must(err)
		if want := kerr.UnsupportedVersion.Code; joined.ErrorCode != want || fetched.ErrorCode != want {
			c.t.Errorf("broker %d below the level: heartbeat %+v, fetch %+v", id, joined, fetched)
		}
	}
	groups, err := c.admin.ListGroups(ctx)
	c.must(err)
	if slices.Contains(groups.Groups(), queue) {
		c.t.Error("a refused share group exists")
	}
}

// checkQueuesWork wants every broker to deliver once the level is raised, without a restart.
func (c *cluster) checkQueuesWork() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	_, err := c.admin.CreateTopic(ctx, brokers, brokers, nil, queue)
	c.must(err, testshare.Configure(ctx, c.client, queue, testshare.Earliest))
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Address(1)), kgo.ShareGroup(queue), kgo.ConsumeTopics(queue),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond))
	c.must(err)
	defer client.Close()
	for p := range int32(brokers) {
		c.must(client.ProduceSync(ctx, &kgo.Record{Topic: queue, Partition: p}).FirstErr())
		c.must(client.PollFetches(ctx).Err())
		client.MarkAcks(kgo.AckAccept)
		c.must(client.FlushAcks(ctx))
		testcluster.Eventually(c.t, time.Minute, func() error {
			groups, err := c.admin.DescribeShareGroupOffsets(ctx, queue)
			if o, _ := groups[queue].Offsets.Lookup(queue, p); o.StartOffset != 1 {
				return errors.Join(errors.New("the acknowledgement is not stored"), err, groups.Error())
			}
			return nil
		})
	}
}
