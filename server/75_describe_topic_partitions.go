package server

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

var _ = register(api{key: kmsg.DescribeTopicPartitions, asks: true, min: 0, max: 0,
	needs:  rights{{toDescribe, onTopic}},
	handle: handleDescribeTopicPartitions})

// handleDescribeTopicPartitions describes partitions up to the limit of an answer. A cursor tells
// where the client goes on.
func handleDescribeTopicPartitions(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeTopicPartitionsRequest)
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	im := s.cfg.Image()

	left := int(max(min(req.ResponsePartitionLimit, s.cfg.Broker().MaxDescribedPartitions), 1))
	for _, name := range describedTopics(im, req) {
		if !s.allows(r, toDescribe, aTopic(name)) {
			if len(req.Topics) > 0 { // of all topics only those are listed that the client may see
				s.auditRefusal(r, toDescribe, aTopic(name))
				resp.Topics = append(resp.Topics, forbiddenPartitions(name))
			}
			continue
		}

		operations := s.authorizedOperations(r, aTopic(name))
		t := im.ByName[name]
		if t == nil {
			resp.Topics = append(resp.Topics, missingTopic(name, operations))
			continue
		}

		from := 0
		if c := req.Cursor; c != nil && c.Topic == name {
			from = max(int(c.Partition), 0)
		}

		// The topic before this one has filled the answer: the next one goes on here.
		if left == 0 {
			resp.NextCursor = nextCursor(name, from)
			break
		}

		rt := describedTopic(im, t, r.listener, from, left)
		rt.AuthorizedOperations = operations
		left -= len(rt.Partitions)
		resp.Topics = append(resp.Topics, rt)

		if end := from + len(rt.Partitions); end < len(t.Partitions) {
			resp.NextCursor = nextCursor(name, end)
			break
		}
	}
	return answer(resp)
}

// describedTopics lists the topics asked for by name, or all if none are named, from the cursor on.
func describedTopics(im *metadata.Image, req *kmsg.DescribeTopicPartitionsRequest) []string {
	var names []string
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	if len(req.Topics) == 0 {
		names = visibleNames(im)
	}

	// The client's cursor is a place in this order, so each request must find the same one.
	slices.Sort(names)
	names = slices.Compact(names)

	if req.Cursor != nil {
		first, _ := slices.BinarySearch(names, req.Cursor.Topic)
		names = names[first:]
	}
	return names
}

func nextCursor(topic string, partition int) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic = topic
	c.Partition = int32(partition)
	return &c
}

func forbiddenPartitions(name string) kmsg.DescribeTopicPartitionsResponseTopic {
	rt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	rt.Topic = &name
	rt.ErrorCode = kerr.TopicAuthorizationFailed.Code
	return rt
}

func missingTopic(name string, operations int32) kmsg.DescribeTopicPartitionsResponseTopic {
	rt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	rt.Topic = &name
	rt.AuthorizedOperations = operations
	rt.ErrorCode = kerr.UnknownTopicOrPartition.Code
	if CheckTopicName(name) != nil {
		rt.ErrorCode = kerr.InvalidTopicException.Code
	}
	return rt
}

// describedTopic describes at most limit partitions of t, beginning with number from, to clients of
// a listener.
func describedTopic(im *metadata.Image, t *metadata.Topic, listener string, from,
	limit int) kmsg.DescribeTopicPartitionsResponseTopic {
	rt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	rt.Topic = &t.Name
	rt.TopicID = t.ID
	rt.IsInternal = t.IsInternal()

	for i := from; i < min(len(t.Partitions), from+limit); i++ {
		p := t.Partitions[i]
		rp := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		rp.Partition = int32(i)
		rp.LeaderEpoch = p.LeaderEpoch
		rp.LeaderID, rp.ErrorCode = leaderOf(im, p, listener)

		rp.Replicas = brokerIDs(p.Replicas)
		rp.ISR = brokerIDs(p.ISR)
		rp.OfflineReplicas = offlineReplicas(im, p)
		rp.EligibleLeaderReplicas = brokerIDs(p.ELR)
		rp.LastKnownELR = brokerIDs(p.LastKnownELR)
		rt.Partitions = append(rt.Partitions, rp)
	}
	return rt
}
