package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/cluster/mirrorstate"
	"varve/metadata"
)

// OffsetFetch reads committed offsets from Postgres, those of the commits before it among them.
func (c *Coordinator) OffsetFetch(ctx context.Context, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	if req.Version < 8 {
		return c.fetchOne(ctx, req)
	}

	resp := kmsg.NewPtrOffsetFetchResponse()
	named := mentions{}
	for _, g := range req.Groups {
		err := named.check(g.Group)
		if err != nil {
			resp.Groups = append(resp.Groups, refusedFetch(g, err))
			continue
		}
		resp.Groups = append(resp.Groups, c.fetchGroup(ctx, g, req.Version >= 10, req.RequireStable))
	}
	return resp
}

// fetchOne answers a request of a version that names one group, outside of the list.
func (c *Coordinator) fetchOne(ctx context.Context, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = req.Group

	// An empty list asks for no offsets. Without a list the client asks for all of them.
	if req.Topics != nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}

	for _, t := range req.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic = t.Topic
		topic.Partitions = t.Partitions
		g.Topics = append(g.Topics, topic)
	}

	answer := c.fetchGroup(ctx, g, false, req.RequireStable)
	if answer.ErrorCode != 0 && req.Version < 2 { // there is no place for the error but the partitions (KAFKA-19246)
		answer.Topics = noOffsets(g, answer.ErrorCode)
	}

	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.ErrorCode = answer.ErrorCode
	for _, t := range answer.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			partition := kmsg.NewOffsetFetchResponseTopicPartition()
			partition.Partition = p.Partition
			partition.Offset = p.Offset
			partition.LeaderEpoch = p.LeaderEpoch
			partition.Metadata = p.Metadata
			partition.ErrorCode = p.ErrorCode
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// fetchGroup answers for one group. With stable, partitions for which a transaction has offsets
// that are not decided are refused: the client asks again.
func (c *Coordinator) fetchGroup(ctx context.Context, g kmsg.OffsetFetchRequestGroup, byID,
	stable bool) kmsg.OffsetFetchResponseGroup {
	reply := coordinator.NewReply[nothing]()
	_, err := ask(ctx, c, g.Group, fetchEvent{reply, g.MemberID, g.MemberEpoch}, reply)
	if err == kerr.GroupIDNotFound {
		err = nil // it has no offsets: that is the answer
	}

	// Postgres is known to be away, and a query would only wait.
	if err == nil && c.shell.Clock().Outage() {
		err = kerr.CoordinatorNotAvailable
	}

	if err != nil {
		return refusedFetch(g, err)
	}

	image := c.cfg.Image()
	offsets, undecided, failure := c.readOffsets(ctx, g.Group, partitionsAsked(image, g, byID), stable)
	err = c.shell.Code(c.shell.Observe(failure))
	if err != nil {
		return refusedFetch(g, err)
	}

	resp := kmsg.NewOffsetFetchResponseGroup()
	resp.Group = g.Group
	if g.Topics == nil {
		resp.Topics = allOffsets(image, offsets, byID)
		refuseUndecided(image, resp.Topics, undecided)
		return resp
	}

	found := map[metadata.TopicPartition]metadata.Offset{}
	for _, o := range offsets {
		found[o.TopicPartition] = o
	}

	// Partitions without an offset are answered, too: with -1.
	resp.Topics = noOffsets(g, 0)
	for i := range resp.Topics {
		fillOffsets(image, &resp.Topics[i], found, byID)
	}
	refuseUndecided(image, resp.Topics, undecided)
	return resp
}

// readOffsets reads committed offsets of a group, all of them if asked is nil. With stable it also
// returns the partitions that a transaction may be about to change.
func (c *Coordinator) readOffsets(ctx context.Context, group string, asked []metadata.TopicPartition,
	stable bool) (offsets []metadata.Offset, undecided map[metadata.TopicPartition]bool, err error) {
	// Heartbeats may wait behind this request.
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CommitTimeout)
	defer cancel()

	err = c.breaker.read(ctx, func(ctx context.Context) error {
		// If a transaction is committed between the two queries, its partitions are among the
		// undecided ones. In the other order the client would get the offsets before it as stable.
		if stable {
			undecided, err = c.undecided(ctx, group)
			if err != nil {
				return err
			}
		}
		offsets, err = c.cfg.Store.FetchOffsets(ctx, group, asked)
		return err
	})
	return offsets, undecided, err
}

// refusedFetch answers with an error, but never with COORDINATOR_NOT_AVAILABLE: Java consumers
// before 3.9 do not expect that of OffsetFetch, and end. After COORDINATOR_LOAD_IN_PROGRESS they
// ask again. NOT_COORDINATOR, after which librdkafka does not ask again, stays for a broker that is
// not.
func refusedFetch(g kmsg.OffsetFetchRequestGroup, err *kerr.Error) kmsg.OffsetFetchResponseGroup {
	if err == kerr.CoordinatorNotAvailable {
		err = kerr.CoordinatorLoadInProgress
	}
	resp := kmsg.NewOffsetFetchResponseGroup()
	resp.Group = g.Group
	resp.ErrorCode = err.Code
	return resp
}

// partitionsAsked returns the partitions that a request names, or nil if it asks for all offsets.
func partitionsAsked(image *metadata.Image, g kmsg.OffsetFetchRequestGroup, byID bool) []metadata.TopicPartition {
	if g.Topics == nil {
		return nil
	}

	asked := []metadata.TopicPartition{}
	for _, t := range g.Topics {
		topic, _ := findTopic(image, byID, t.Topic, t.TopicID)
		if topic == nil {
			continue
		}
		for _, p := range t.Partitions {
			asked = append(asked, metadata.TopicPartition{TopicID: topic.ID, Partition: p})
		}
	}
	return asked
}

// fillOffsets puts the found offsets of a topic into its answer.
func fillOffsets(image *metadata.Image, t *kmsg.OffsetFetchResponseGroupTopic,
	found map[metadata.TopicPartition]metadata.Offset, byID bool) {
	topic, unknown := findTopic(image, byID, t.Topic, t.TopicID)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if topic == nil {
			if byID {
				p.ErrorCode = unknown.Code
			}
			continue
		}
		o, ok := found[metadata.TopicPartition{TopicID: topic.ID, Partition: p.Partition}]
		if ok {
			*p = offsetAnswer(o)
		}
	}
}

// noOffsets answers for every partition that the request names that it has no offset, or an error.
func noOffsets(g kmsg.OffsetFetchRequestGroup, code int16) []kmsg.OffsetFetchResponseGroupTopic {
	var topics []kmsg.OffsetFetchResponseGroupTopic
	for _, t := range g.Topics {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic = t.Topic
		topic.TopicID = t.TopicID
		for _, p := range t.Partitions {
			partition := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			partition.Partition = p
			partition.Offset = -1
			partition.LeaderEpoch = -1
			partition.Metadata = new("")
			partition.ErrorCode = code
			topic.Partitions = append(topic.Partitions, partition)
		}
		topics = append(topics, topic)
	}
	return topics
}

// allOffsets answers a request for all offsets of a group. They are ordered by topic.
func allOffsets(image *metadata.Image, offsets []metadata.Offset, byID bool) []kmsg.OffsetFetchResponseGroupTopic {
	var topics []kmsg.OffsetFetchResponseGroupTopic
	var last metadata.TopicID
	for _, o := range offsets {
		topic := image.Topics[o.TopicID]
		if topic == nil {
			continue // created or deleted just now
		}

		if len(topics) == 0 || o.TopicID != last {
			next := kmsg.NewOffsetFetchResponseGroupTopic()
			next.Topic = topic.Name
			if byID {
				next.TopicID = topic.ID
			}
			topics = append(topics, next)
			last = o.TopicID
		}

		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, offsetAnswer(o))
	}
	return topics
}

func offsetAnswer(o metadata.Offset) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition = o.Partition
	p.Offset = o.Offset
	p.LeaderEpoch = mirrorstate.ClientEpoch(o.LeaderEpoch)
	p.Metadata = &o.Metadata
	return p
}
