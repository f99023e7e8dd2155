package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/metadata"
)

// OffsetDelete forgets committed offsets of topics that the group does not read, and answers when
// they are gone from Postgres.
func (c *Coordinator) OffsetDelete(ctx context.Context, req *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	err := checkGroupID(req.Group)
	if err != nil {
		return &kmsg.OffsetDeleteResponse{ErrorCode: err.Code}
	}

	known, unknown, offsets := sortDeletions(c.cfg.Image(), req)
	reply := coordinator.NewReply[map[string]bool]()
	subscribed, err := ask(ctx, c, req.Group, deleteOffsetsEvent{reply, offsets}, reply)
	if err != nil {
		return &kmsg.OffsetDeleteResponse{ErrorCode: err.Code}
	}

	for _, t := range known {
		for i := range t.Partitions {
			if subscribed[t.Topic] {
				t.Partitions[i].ErrorCode = kerr.GroupSubscribedToTopic.Code
			}
		}
	}

	resp := kmsg.NewPtrOffsetDeleteResponse()
	resp.Topics = append(unknown, known...) // Kafka's order
	return resp
}

// sortDeletions splits the partitions of req by whether image has them. known answers those that
// exist, without an error so far. unknown answers the others with UNKNOWN_TOPIC_OR_PARTITION.
// offsets names the offsets to delete, by topic name: one for each partition in known.
func sortDeletions(image *metadata.Image, req *kmsg.OffsetDeleteRequest) (
	known, unknown []kmsg.OffsetDeleteResponseTopic, offsets map[string][]metadata.Offset) {
	offsets = map[string][]metadata.Offset{}
	for _, t := range req.Topics {
		here := kmsg.NewOffsetDeleteResponseTopic()
		missing := kmsg.NewOffsetDeleteResponseTopic()
		here.Topic = t.Topic
		missing.Topic = t.Topic
		topic := image.ByName[t.Topic]
		for _, p := range t.Partitions {
			answer := kmsg.NewOffsetDeleteResponseTopicPartition()
			answer.Partition = p.Partition
			if topic == nil || p.Partition < 0 || int(p.Partition) >= len(topic.Partitions) {
				answer.ErrorCode = kerr.UnknownTopicOrPartition.Code
				missing.Partitions = append(missing.Partitions, answer)
				continue
			}
			here.Partitions = append(here.Partitions, answer)
			offsets[t.Topic] = append(offsets[t.Topic], metadata.Offset{
				TopicPartition: metadata.TopicPartition{TopicID: topic.ID, Partition: p.Partition}})
		}

		if len(here.Partitions) > 0 {
			known = append(known, here)
		}
		if len(missing.Partitions) > 0 {
			unknown = append(unknown, missing)
		}
	}
	return known, unknown, offsets
}
