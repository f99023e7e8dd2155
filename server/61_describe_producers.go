package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/coordinator/txn"
	"varve/internal/protocol"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/replica"
)

var _ = register(api{key: kmsg.DescribeProducers, min: 0, max: 0, needs: rights{{toRead, onTopic}},
	handle: handleDescribeProducers})

func handleDescribeProducers(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeProducersRequest)
	resp := kmsg.NewPtrDescribeProducersResponse()
	im := s.cfg.Image()

	listed := map[metadata.TopicPartition]bool{}
	for _, t := range req.Topics {
		rt := kmsg.NewDescribeProducersResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewDescribeProducersResponseTopicPartition()
			rp.Partition = p
			err := CheckTopicName(t.Topic)
			if id := protocol.OnDisk.Get(&t.UnknownTags); err == nil && id != nil {
				err = s.tellOnDisk(&rp, im.ByName[t.Topic], id, listed)
			} else if err == nil {
				rp.ActiveProducers, err = s.producersOf(txn.TopicOf(im, t.Topic, &t.UnknownTags), p, listed)
			}

			rp.ErrorCode = s.code(err)
			rp.ErrorMessage = explain(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return answer(resp)
}

// producersOf lists the active producers of a partition that this broker has a replica of, and that
// is not listed yet: there may be many of them.
func (s *Server) producersOf(t *metadata.Topic, partition int32,
	listed map[metadata.TopicPartition]bool) ([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, error) {
	p, err := s.unlistedPartition(t, partition, listed)
	if err != nil {
		return nil, err
	}

	var producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	for _, info := range p.Log().Producers() {
		producers = append(producers, wireProducer(info))
	}
	return producers, nil
}

// unlistedPartition returns this broker's replica of a partition that is not listed yet, and notes
// it in listed. t may be nil.
func (s *Server) unlistedPartition(t *metadata.Topic, partition int32,
	listed map[metadata.TopicPartition]bool) (*replica.Partition, error) {
	if t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}

	// A partition may have very many producers. A small request must not get them over and
	// over.
	key := metadata.TopicPartition{TopicID: t.ID, Partition: partition}
	if listed[key] {
		return nil, kafkaerr.New(kerr.InvalidRequest, "Partition %d of topic %s is named more than once.", partition,
			t.Name)
	}
	listed[key] = true
	return s.cfg.Partitions.Partition(key)
}

func wireProducer(info commitlog.ProducerInfo) kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	active := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
	active.ProducerID = info.ProducerID
	active.ProducerEpoch = int32(info.Epoch)
	active.LastSequence = info.LastSequence
	active.LastTimestamp = info.LastTimestamp
	active.CoordinatorEpoch = info.CoordinatorEpoch
	active.CurrentTxnStartOffset = info.TxnStartOffset
	return active
}
