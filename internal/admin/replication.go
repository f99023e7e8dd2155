package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/health"
	"varve/internal/bucket/cost"
	"varve/internal/config"
	"varve/internal/protocol"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// ReplicationFacts returns what each live broker says about replication through the bucket, and an error if some
// broker does not tell. It connects as a broker with cfg does.
func ReplicationFacts(ctx context.Context, cfg *config.Broker, im *metadata.Image) (
	all []health.ReplicationFacts, failed error) {
	ask, end := askAsBroker(cfg, im)
	defer end()
	for id := range im.Brokers {
		if !im.Live(id) {
			continue
		}
		send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return ask(ctx, id, req) }
		var facts health.BrokerFacts
		if err := protocol.AskHealth(ctx, send, protocol.BrokerHealth, &facts); err != nil {
			failed = fmt.Errorf("broker %d: %w", id, err)
		} else if facts.Replication != nil {
			all = append(all, *facts.Replication)
		}
	}
	return all, failed
}

// addReplication compares the paths of the topics that cross zones or use the bucket; with all, of any that can.
func (c *costing) addReplication(topics []*metadata.Topic, all bool) {
	limits := c.settings.BucketPath
	c.report.LimitTails(cost.TailLimits{Bytes: limits.TailMaxBytes, Objects: limits.TailMaxObjects})

	shared := cost.Streams{}
	for id, t := range c.image.Topics {
		if bucketpath.Uses(c.image, metadata.TopicPartition{TopicID: id}) {
			shared.Add(c.flowsOf(t), 1)
		}
	}

	var direct [][]cost.Flow
	for _, t := range topics {
		flows := c.flowsOf(t)
		crosses := slices.ContainsFunc(flows, func(f cost.Flow) bool { return len(f.Followers) > 0 })
		switch path := c.settings.Topic(t.Configs).Replication; {
		case path.NoTail && (crosses || all):
			c.report.Note("Replication leaves out topics without uploads, which cannot use the bucket.")
		case path.ViaBucket:
			shared.Add(flows, -1)
			c.report.AddReplication(t.Name, string(bucketpath.Bucket), flows, shared)
			shared.Add(flows, 1)
		case crosses || all:
			direct = append(direct, flows)
			c.report.AddReplication(t.Name, string(bucketpath.Direct), flows, shared)
		}
	}

	if len(direct) > 1 {
		c.report.AddReplication("", string(bucketpath.Direct), slices.Concat(direct...), shared)
	}
	if len(c.report.Replication) > 0 {
		c.report.Note("Replication is not in the total. It takes each broker.rack for a zone, and writes as steady. " +
			"The traffic of clients is not counted.")
	}
}

// flowsOf goes by the last week's segments, or else by the leaders' rates of the last minutes.
func (c *costing) flowsOf(t *metadata.Topic) (flows []cost.Flow) {
	weekly := cost.Account{Cohorts: c.cohorts[t.ID], Settings: c.settingsOf(t, nil)}.BytesPerSecond()
	rack := func(id metadata.BrokerID) string { return cmp.Or(c.image.Brokers[id], &metadata.Broker{}).Rack }
	for _, p := range t.Partitions {
		f := cost.Flow{BytesPerSecond: math.NaN(), Leader: int32(p.Leader), Alone: len(p.Replicas) == 1}
		if weekly > 0 {
			f.BytesPerSecond = weekly / float64(len(t.Partitions))
		} else if load, known := c.loads[p.Leader].Partitions[p.TopicPartition]; known {
			f.BytesPerSecond = float64(load.BytesInPerSec)
		}
		for _, id := range p.Replicas {
			if rack(id) != rack(p.Leader) {
				f.Followers = append(f.Followers, int32(id))
			}
		}
		flows = append(flows, f)
	}
	return flows
}
