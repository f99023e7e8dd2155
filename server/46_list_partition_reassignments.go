package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

var _ = register(api{key: kmsg.ListPartitionReassignments, min: 0, max: 0, current: true,
	needs: rights{{toDescribe, onCluster}}, refuse: refuseAll, handle: handleListPartitionReassignments})

// handleListPartitionReassignments lists the partitions whose replicas are being moved: of those
// asked for, or of all if topics are null. What does not exist or does not move is left out, as by
// Kafka.
func handleListPartitionReassignments(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ListPartitionReassignmentsRequest)
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	im := s.cfg.Image()

	if req.Topics == nil {
		for _, name := range visibleNames(im) {
			resp.Topics = appendReassigning(resp.Topics, name, im.ByName[name].Partitions)
		}
		return answer(resp)
	}

	for _, t := range req.Topics {
		topic := im.ByName[t.Topic]
		if topic == nil {
			continue
		}

		var asked []*metadata.Partition
		for _, n := range t.Partitions {
			if p := im.Partition(metadata.TopicPartition{TopicID: topic.ID, Partition: n}); p != nil {
				asked = append(asked, p)
			}
		}
		resp.Topics = appendReassigning(resp.Topics, t.Topic, asked)
	}
	return answer(resp)
}

// appendReassigning adds a topic with those of the partitions whose replicas are being moved, if
// there are any.
func appendReassigning(topics []kmsg.ListPartitionReassignmentsResponseTopic, name string,
	partitions []*metadata.Partition) []kmsg.ListPartitionReassignmentsResponseTopic {
	rt := kmsg.NewListPartitionReassignmentsResponseTopic()
	rt.Topic = name
	for _, p := range partitions {
		if !p.Reassigning() {
			continue
		}

		rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		rp.Partition = p.TopicPartition.Partition
		rp.Replicas = brokerIDs(p.Replicas)
		rp.AddingReplicas = brokerIDs(p.Adding)
		rp.RemovingReplicas = brokerIDs(p.Removing)
		rt.Partitions = append(rt.Partitions, rp)
	}

	if len(rt.Partitions) == 0 {
		return topics
	}
	return append(topics, rt)
}
