package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// The versions are what ApiVersions advertises, and the rights what Kafka asks for. current has the
// image loaded before the handler is called: a decision about the cluster stands on the metadata as
// of now.
var _ = register(api{key: kmsg.CreatePartitions, min: 0, max: 3, current: true, needs: rights{{toAlter, onTopic}},
	handle: handleCreatePartitions})

// growQuotaVersion is the first version of CreatePartitions whose clients know
// THROTTLING_QUOTA_EXCEEDED (KIP-599).
const growQuotaVersion = 3

// handleCreatePartitions answers for each topic by itself: one that is refused does not keep the
// others from growing.
func handleCreatePartitions(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.CreatePartitionsRequest)
	resp := kmsg.NewPtrCreatePartitionsResponse()
	ctx, cancel := adminContext(ctx, req.TimeoutMillis)
	defer cancel()

	im := s.clientImage()
	var made []newPartitions
	for t, n := range distinct(req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic }) {
		var err error
		if n > 1 {
			err = kafkaerr.New(kerr.InvalidRequest, "Duplicate topic name.")
		} else {
			err = s.addPartitions(ctx, r, im, t)
		}
		if err == nil {
			made = append(made, newPartitions{topic: t.Topic, from: len(im.ByName[t.Topic].Partitions)})
		}

		rt := kmsg.NewCreatePartitionsResponseTopic()
		rt.Topic = t.Topic
		rt.ErrorCode = s.code(err)
		rt.ErrorMessage = explain(err)
		resp.Topics = append(resp.Topics, rt)
	}

	// The client's next request may go to any broker, so the partitions are led when it is
	// answered.
	if len(made) > 0 && !req.ValidateOnly {
		s.refresh(ctx)
		s.awaitLed(ctx, made)
	}
	return answer(resp)
}

// addPartitions raises the number of partitions of one topic above what im shows. Its errors have
// the code and the sentence that the client reads.
func (s *Server) addPartitions(ctx context.Context, r *request, im *metadata.Image,
	t *kmsg.CreatePartitionsRequestTopic) error {
	topic := im.ByName[t.Topic]
	if topic == nil {
		return kerr.UnknownTopicOrPartition
	}

	now := len(topic.Partitions)
	added := int(t.Count) - now
	switch {
	case added == 0:
		return kafkaerr.New(kerr.InvalidPartitions, "Topic already has %d partition(s).", now)
	case added < 0:
		return kafkaerr.New(kerr.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Topic, now, t.Count)
	case topic.IsInternal():
		return kafkaerr.New(kerr.InvalidPartitions,
			"Internal topic %s must keep its %d partitions, one for each coordinator shard.", t.Topic, now)
	case mirrorstate.StateOf(topic).IsReadOnly():
		return mirrorstate.ErrReadOnly
	case added > maxNewPartitions:
		return errExcessive
	}

	// New partitions get as many replicas as partition 0 has.
	factor := topic.Partitions[0].ReplicationFactor()
	assignment, err := assignNewPartitions(im, t, added, factor, now)
	if err != nil {
		return err
	}

	// The quota is charged after the checks: a refused request costs its client nothing.
	if err := r.bill.chargeMutations(added, r.GetVersion() >= growQuotaVersion); err != nil {
		return err
	}

	validateOnly := r.Request.(*kmsg.CreatePartitionsRequest).ValidateOnly
	if t.Assignment != nil {
		return s.store.AddManualPartitions(ctx, t.Topic, assignment, now, validateOnly)
	}
	return s.store.AddPartitions(ctx, t.Topic, assignment, now, validateOnly)
}

// A manualPartitioner is a store that remembers that a client chose the replicas.
type manualPartitioner interface {
	AddManualPartitions(ctx context.Context, topic string, added [][]metadata.BrokerID, from int,
		validateOnly bool) error
}

// assignNewPartitions takes the client's assignment of partitions [from, from+added), or places
// them by the ordinary rule.
func assignNewPartitions(im *metadata.Image, t *kmsg.CreatePartitionsRequestTopic, added, factor,
	from int) ([][]metadata.BrokerID, error) {
	if t.Assignment == nil {
		if err := checkAccepting(im, factor); err != nil {
			return nil, err
		}
		return placeReplicas(metadata.NewPlacer(im).Extend(im.ByName[t.Topic]), t.Topic, from, added, factor)
	}
	if len(t.Assignment) != added {
		return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", added,
			len(t.Assignment))
	}

	assignment := make([][]metadata.BrokerID, added)
	for i, a := range t.Assignment {
		replicas, err := checkReplicas(im, from+i, a.Replicas)
		if err != nil {
			return nil, err
		}
		assignment[i] = replicas
	}
	return assignment, checkFactor(assignment, factor)
}
