package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/share/sharestate"
	"varve/metadata"
)

// shareStates are the rows of one share group.
type shareStates map[metadata.TopicPartition]sharestate.State

// A pendingLag is a lag in a response that waits for the end offset of its partition.
type pendingLag struct {
	lag      *int64
	finished int64 // the start offset, plus the finished records above it
}

// DescribeShareGroupOffsets returns the start offsets of share groups, and their lag (KIP-1226).
// Each is -1 if it is unknown. As in Kafka, an id that is no share group has no offsets.
func (c *Coordinator) DescribeShareGroupOffsets(ctx context.Context,
	req *kmsg.DescribeShareGroupOffsetsRequest) *kmsg.DescribeShareGroupOffsetsResponse {
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	image := c.cfg.Image()
	named := mentions{}
	lags := map[metadata.TopicPartition][]pendingLag{}
	for _, g := range req.Groups {
		described := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
		var states shareStates
		err := named.check(g.GroupID)
		if err == nil {
			states, err = c.readShareStates(ctx, g)
		}
		if err == nil {
			described.Topics = states.describe(g.Topics, image, lags)
		} else {
			described.ErrorCode, described.ErrorMessage = shareError(err, g.GroupID)
		}
		resp.Groups = append(resp.Groups, described)
	}

	// The ends are read last, so that only a reset can put a group beyond them.
	if req.Version >= 1 && len(lags) > 0 && c.cfg.EndOffsets != nil {
		for tp, end := range c.cfg.EndOffsets(ctx, inOrder(lags)) {
			for _, p := range lags[tp] {
				*p.lag = max(end-p.finished, 0)
			}
		}
	}
	return resp
}

func (c *Coordinator) readShareStates(ctx context.Context,
	g kmsg.DescribeShareGroupOffsetsRequestGroup) (shareStates, *kerr.Error) {
	switch {
	case c.shares == nil:
		return nil, kerr.UnsupportedVersion
	case g.Topics == nil: // as in Kafka, any broker serves a request that names its partitions
		exists, err := readGroup(ctx, c, g.GroupID, func(g *group) bool { return g != nil })
		if !exists {
			return nil, err
		}
	case len(g.Topics) == 0:
		return nil, nil
	}
	if c.shell.Clock().Outage() || ctx.Err() != nil {
		return nil, kerr.CoordinatorNotAvailable
	}

	states := shareStates{}
	return states, c.shell.Try(func(ctx context.Context) error {
		rows, err := c.shares.ShareStates(ctx, g.GroupID)
		for _, row := range rows {
			states[row.TopicPartition] = row
		}
		return err
	})
}

// describe lists the partitions of topics, or for nil all that have state, and adds to lags.
func (states shareStates) describe(topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic, image *metadata.Image,
	lags map[metadata.TopicPartition][]pendingLag) []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	if topics == nil {
		for _, t := range describeAssignment(image, states).TopicPartitions {
			topics = append(topics,
				kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
	}

	var known, unknown []kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	for _, t := range topics {
		rt := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: t.Topic,
			Partitions: make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(t.Partitions))}
		if topic := image.ByName[t.Topic]; topic != nil {
			rt.TopicID = topic.ID
			known = append(known, rt)
		} else {
			unknown = append(unknown, rt)
		}

		for i, p := range t.Partitions {
			rp := &rt.Partitions[i]
			rp.Partition, rp.StartOffset, rp.Lag = p, sharestate.Uninitialized, -1
			tp := metadata.TopicPartition{TopicID: rt.TopicID, Partition: p}
			if s, ok := states[tp]; ok && s.StartOffset != sharestate.Uninitialized {
				rp.StartOffset, rp.LeaderEpoch = s.StartOffset, s.LeaderEpoch
				lags[tp] = append(lags[tp], pendingLag{&rp.Lag, s.StartOffset + s.Finished()})
			}
		}
	}
	return append(known, unknown...) // Kafka's order
}
