package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.AlterPartitionAssignments, min: 0, max: 1, current: true,
	needs: rights{{toAlter, onCluster}}, refuse: refuseAll, handle: handleAlterPartitionReassignments})

// ReassignmentStore changes which brokers have the replicas of partitions. Index i of the result
// belongs to change i.
type ReassignmentStore interface {
	AlterReassignments(ctx context.Context, changes []metadata.ReassignmentChange, allowFactorChange bool) ([]error,
		error)
}

func handleAlterPartitionReassignments(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.AlterPartitionAssignmentsRequest)
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange // true before v1, which brought the choice

	// Partitions that exist are changed in one call. outcomes[i] is the place for changes[i].
	im := s.cfg.Image()
	var changes []metadata.ReassignmentChange
	var outcomes []*kmsg.AlterPartitionAssignmentsResponseTopicPartition
	for _, t := range req.Topics {
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(t.Partitions))

		for i, p := range t.Partitions {
			rp := &rt.Partitions[i]
			rp.Default()
			rp.Partition = p.Partition

			tp, err := findPartition(im, t.Topic, p.Partition)
			if err != nil {
				rp.ErrorCode = s.code(err)
				rp.ErrorMessage = explain(err)
				continue
			}

			changes = append(changes, metadata.ReassignmentChange{TopicPartition: tp, Target: replicaIDs(p.Replicas)})
			outcomes = append(outcomes, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	if len(changes) == 0 {
		return answer(resp)
	}

	ctx, cancel := adminContext(ctx, req.TimeoutMillis)
	defer cancel()
	errs, err := s.store.AlterReassignments(ctx, changes, req.AllowReplicationFactorChange)
	if err != nil {
		resp.Topics = nil
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return answer(resp)
	}

	for i, err := range errs {
		outcomes[i].ErrorCode = s.code(err)
		outcomes[i].ErrorMessage = explain(err)
	}
	s.refresh(ctx)
	return answer(resp)
}

// findPartition finds a partition by its topic's name. UNKNOWN_TOPIC_OR_PARTITION.
func findPartition(im *metadata.Image, topic string, partition int32) (tp metadata.TopicPartition, err error) {
	t := im.ByName[topic]
	if t == nil {
		return tp, kafkaerr.New(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", topic)
	}

	tp = metadata.TopicPartition{TopicID: t.ID, Partition: partition}
	if im.Partition(tp) == nil {
		return tp, kafkaerr.New(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", topic, partition)
	}
	return tp, nil
}

// replicaIDs converts a list of replicas. Null, which cancels a reassignment, stays null.
func replicaIDs(ids []int32) []metadata.BrokerID {
	if ids == nil {
		return nil
	}
	out := make([]metadata.BrokerID, len(ids))
	for i, id := range ids {
		out[i] = metadata.BrokerID(id)
	}
	return out
}
