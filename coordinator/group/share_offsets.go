package group

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// AlterShareGroupOffsets sets start offsets of a share group without members, and forgets the
// record states of these partitions. It creates a missing group. The caller checks the feature level.
func (c *Coordinator) AlterShareGroupOffsets(ctx context.Context,
	req *kmsg.AlterShareGroupOffsetsRequest) *kmsg.AlterShareGroupOffsetsResponse {
	image := c.cfg.Image()
	offsets := map[metadata.TopicPartition]int64{}
	var known, unknown []kmsg.AlterShareGroupOffsetsResponseTopic
	for _, t := range req.Topics {
		topic := image.ByName[t.Topic]
		rt := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			rp := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			switch {
			case topic == nil || int(p.Partition) >= len(topic.Partitions):
				rp.ErrorCode, rp.ErrorMessage = shareError(kerr.UnknownTopicOrPartition, req.GroupID)
			case p.Partition < 0:
				rp.ErrorCode = kerr.InvalidRequest.Code
				rp.ErrorMessage = new("The partition id cannot be a negative number.")
			case p.StartOffset < sharestate.Uninitialized:
				rp.ErrorCode = kerr.InvalidRequest.Code
				rp.ErrorMessage = new("The start offset must be at least 0, or -1 for share.auto.offset.reset.")
			default:
				offsets[metadata.TopicPartition{TopicID: topic.ID, Partition: p.Partition}] = p.StartOffset
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		if topic == nil {
			unknown = append(unknown, rt)
		} else {
			rt.TopicID = topic.ID
			known = append(known, rt)
		}
	}

	resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	if _, err := c.changeShareOffsets(ctx, req.GroupID, shareOffsetsEvent{reset: offsets}); err != nil {
		resp.ErrorCode, resp.ErrorMessage = shareError(err, req.GroupID)
		return resp
	}
	resp.Topics = append(unknown, known...) // Kafka's order
	return resp
}

// DeleteShareGroupOffsets makes a share group without members forget topics.
func (c *Coordinator) DeleteShareGroupOffsets(ctx context.Context,
	req *kmsg.DeleteShareGroupOffsetsRequest) *kmsg.DeleteShareGroupOffsetsResponse {
	image := c.cfg.Image()
	var e shareOffsetsEvent
	for _, t := range req.Topics {
		if topic := image.ByName[t.Topic]; topic != nil {
			e.delete = append(e.delete, topic.ID)
		}
	}

	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	deleted, err := c.changeShareOffsets(ctx, req.GroupID, e)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = shareError(err, req.GroupID)
		return resp
	}

	var failed []kmsg.DeleteShareGroupOffsetsResponseTopic
	for _, t := range req.Topics {
		topic := image.ByName[t.Topic]
		rt := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic}
		if topic != nil && deleted[topic.ID] {
			delete(deleted, topic.ID) // it may be named twice
			rt.TopicID = topic.ID
			resp.Topics = append(resp.Topics, rt)
			continue
		}
		rt.ErrorCode, rt.ErrorMessage = shareError(kerr.UnknownTopicOrPartition, req.GroupID)
		if topic != nil {
			rt.ErrorMessage = new("There is no offset information to delete.")
		}
		failed = append(failed, rt)
	}
	resp.Topics = append(resp.Topics, failed...)
	return resp
}

// shareError returns the code and the message of an error in a request about a group's offsets.
func shareError(err *kerr.Error, group string) (int16, *string) {
	if err == kerr.InvalidGroupID {
		return err.Code, new("The group id is invalid.")
	}
	return err.Code, cmp.Or(explainNotFound(err, group), new(err.Description))
}

func (c *Coordinator) changeShareOffsets(ctx context.Context, group string,
	e shareOffsetsEvent) (deleted map[metadata.TopicID]bool, err *kerr.Error) {
	if c.shares == nil {
		return nil, kerr.UnsupportedVersion
	}
	if err := checkGroupID(group); err != nil {
		return nil, err
	}
	e.reply = coordinator.NewReply[map[metadata.TopicID]bool]()
	return ask(ctx, c, group, e, e.reply)
}

// A shareOffsetsEffect writes a change that the group allows, and then responds.
type shareOffsetsEffect struct{ shareOffsetsEvent }

func (e shareOffsetsEffect) carryOut(c *Coordinator, s *shard, group string) {
	if !c.write(s, &shareOffsetsWrite{c, s, group, e}) {
		e.reply.Fail(kerr.CoordinatorNotAvailable)
	}
}

// A shareOffsetsWrite is a shareOffsetsEffect on its way into Postgres.
type shareOffsetsWrite struct {
	c     *Coordinator
	shard *shard
	group string
	shareOffsetsEffect
}

// Size implements coordinator.Write.
func (w *shareOffsetsWrite) Size() int { return sizeOfOne * (1 + len(w.reset) + len(w.delete)) }

// Perform implements coordinator.Write.
func (w *shareOffsetsWrite) Perform(*coordinator.Queue) {
	deleted := map[metadata.TopicID]bool{}
	err := w.c.tryWrite(func(ctx context.Context) error {
		if w.reset != nil {
			return w.c.shares.ResetShareStates(ctx, w.shard.Index, w.shard.Epoch, w.group, w.reset)
		}
		states, err := w.c.shares.ShareStates(ctx, w.group)
		if err != nil {
			return err
		}
		hasState := map[metadata.TopicID]bool{}
		for _, s := range states {
			hasState[s.TopicID] = true
		}
		var topics []metadata.TopicID
		for _, id := range w.delete {
			if hasState[id] && !deleted[id] {
				deleted[id] = true
				topics = append(topics, id)
			}
		}
		return w.c.shares.DeleteShareStates(ctx, w.shard.Index, w.shard.Epoch, w.group, topics)
	})
	answered[map[metadata.TopicID]bool]{to: w.reply, value: deleted}.giveUnless(err)
}
