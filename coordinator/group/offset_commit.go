package group

import (
	"context"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	wire "varve/internal/protocol"
	"varve/metadata"
)

// OffsetCommit hands offsets to their group, and returns a function that waits until they are in
// Postgres. Commits of one partition are written in the order of the calls: a consumer may commit
// again before it is answered. Offsets that cannot be committed are refused one by one; the group
// may refuse all of them.
func (c *Coordinator) OffsetCommit(ctx context.Context,
	req *kmsg.OffsetCommitRequest) (wait func() *kmsg.OffsetCommitResponse) {
	resp, accepted, large := c.sortOffsets(req)
	answer := func() *kmsg.OffsetCommitResponse { return resp }
	if len(accepted.codes)+len(large) == 0 {
		return answer
	}
	if len(req.Group) > maxGroupID {
		setCodes(append(accepted.codes, large...), kerr.InvalidGroupID)
		return answer
	}

	reply := coordinator.NewReply[goneTopics]()
	c.shell.Send(req.Group, commitEvent{reply: reply, memberID: req.MemberID, instanceID: req.InstanceID,
		generation: req.Generation, newer: req.Version >= 9, offsets: accepted.offsets,
		copied: copiedTopics(c.cfg.Image(), accepted.offsets)}, reply)
	return func() *kmsg.OffsetCommitResponse {
		gone, err := reply.Wait(ctx)
		setCodes(accepted.codes, err)
		accepted.refuseGone(gone, unknownTopic(isByID(req)))
		if err == nil {
			err = kerr.OffsetMetadataTooLarge
		}
		setCodes(large, err) // the group's refusal comes first
		return resp
	}
}

// copiedTopics returns the topics of offsets if all are a mirror's copies, and otherwise nil.
func copiedTopics(image *metadata.Image, offsets []metadata.OffsetCommit) (names map[metadata.TopicID]string) {
	for _, o := range offsets {
		topic := image.Topics[o.TopicID]
		if !mirrorstate.IsCopied(o.LeaderEpoch) || topic == nil {
			return nil
		}
		if names == nil {
			names = map[metadata.TopicID]string{}
		}
		names[topic.ID] = topic.Name
	}
	return names
}

// committable are offsets that may be committed, if the group allows it, and where their error
// codes belong.
type committable struct {
	offsets []metadata.OffsetCommit
	codes   []*int16
}

// refuseGone refuses the offsets for topics that are gone. A topic of the same name may have been
// made since, which is the one that the client means: it asks for the metadata, and commits again.
func (c committable) refuseGone(gone goneTopics, err *kerr.Error) {
	for i, o := range c.offsets {
		if gone[o.TopicID] {
			*c.codes[i] = err.Code
		}
	}
}

// sortOffsets checks the offsets of a request one by one. resp refuses those that no group can
// commit, and accepted has the others. large has the places for the error codes of offsets with too
// much metadata: what the group says about the request comes first.
func (c *Coordinator) sortOffsets(req *kmsg.OffsetCommitRequest) (resp *kmsg.OffsetCommitResponse,
	accepted committable, large []*int16) {
	image := c.cfg.Image()
	resp = kmsg.NewPtrOffsetCommitResponse()
	for _, t := range req.Topics {
		answer := kmsg.NewOffsetCommitResponseTopic()
		answer.Topic = t.Topic
		answer.TopicID = t.TopicID

		// accepted and large point into this slice, so it must not grow.
		answer.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		topic, unknown := findTopic(image, isByID(req), t.Topic, t.TopicID)

		for i, p := range t.Partitions {
			answer.Partitions[i].Partition = p.Partition
			code := &answer.Partitions[i].ErrorCode
			switch {
			case topic == nil:
				*code = unknown.Code
			case p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
				*code = kerr.UnknownTopicOrPartition.Code
			case mirrorstate.IsLate(topic, p.LeaderEpoch):
				*code = kerr.CoordinatorLoadInProgress.Code
			case c.isTooLarge(p.Metadata):
				large = append(large, code)
			default:
				accepted.offsets = append(accepted.offsets, newOffsetCommit(req, topic.ID, p))
				accepted.codes = append(accepted.codes, code)
			}
		}
		resp.Topics = append(resp.Topics, answer)
	}
	return resp, accepted, large
}

func setCodes(codes []*int16, err *kerr.Error) {
	for _, code := range codes {
		*code = codeOf(err)
	}
}

// isTooLarge checks offset.metadata.max.bytes, which counts as Java's strings do: in UTF-16.
// Whatever that allows, a response could not return more than wire.MaxString bytes.
func (c *Coordinator) isTooLarge(text *string) bool {
	if text == nil {
		return false
	}
	if len(*text) > wire.MaxString {
		return true
	}

	return len(*text) > c.cfg.OffsetMetadataMax && len(utf16.Encode([]rune(*text))) > c.cfg.OffsetMetadataMax
}

func newOffsetCommit(req *kmsg.OffsetCommitRequest, topic metadata.TopicID,
	p kmsg.OffsetCommitRequestTopicPartition) metadata.OffsetCommit {
	o := metadata.OffsetCommit{GroupID: req.Group, Offset: metadata.Offset{
		TopicPartition: metadata.TopicPartition{TopicID: topic, Partition: p.Partition},
		Offset:         p.Offset,
		LeaderEpoch:    p.LeaderEpoch,
		Metadata:       valueOf(p.Metadata),
	}}
	if req.Version <= 4 && req.RetentionTimeMillis != -1 {
		o.Retention = max(config.Milliseconds(req.RetentionTimeMillis), 1)
	}
	return o
}

// findTopic finds a topic by id or name. unknown is the answer if there is none.
func findTopic(image *metadata.Image, byID bool, name string, id metadata.TopicID) (topic *metadata.Topic,
	unknown *kerr.Error) {
	topic = image.ByName[name]
	if byID {
		topic = image.Topics[id]
	}
	if !topic.IsVisible() {
		return nil, unknownTopic(byID)
	}
	return topic, unknownTopic(byID)
}

// unknownTopic is the answer about a topic that does not exist to a client that has named it.
func unknownTopic(byID bool) *kerr.Error {
	if byID {
		return kerr.UnknownTopicID
	}
	return kerr.UnknownTopicOrPartition
}

// isByID returns true if a request names topics by their ids.
func isByID(req *kmsg.OffsetCommitRequest) bool { return req.Version >= 10 }
