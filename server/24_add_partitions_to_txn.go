package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator/txn"
	"varve/internal/cluster/mirrorstate"
	"varve/metadata"
)

var _ = register(api{key: kmsg.AddPartitionsToTxn, asks: true, min: 0, max: 5, slow: true, brokersFrom: brokersAsk,
	needs: rights{{toWrite, onTransactionalID}, {toWrite, onTopic}}, handle: handleAddPartitionsToTxn})

// brokersAsk is the first version that only brokers send, and @platformatic/kafka. The leader of a
// partition asks by it whether a transaction runs whose first batch it has got (KIP-890).
const brokersAsk = 4

func handleAddPartitionsToTxn(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.AddPartitionsToTxnRequest)
	if req.Version >= brokersAsk {
		return later(func(ctx context.Context) reply { return answer(s.joinForLeaders(ctx, req)) })
	}

	if !s.enforce(r, toWrite, aTransactionalID(req.TransactionalID)) {
		return answer(refuseAll(req, forbid(r, toWrite, aTransactionalID(req.TransactionalID))))
	}
	return later(func(ctx context.Context) reply { return answer(s.declarePartitions(ctx, r)) })
}

// declarePartitions answers a client. If one partition cannot be a part of the transaction, or may
// not be written to by the client, none of the others is tried.
func (s *Server) declarePartitions(ctx context.Context, r *request) *kmsg.AddPartitionsToTxnResponse {
	req := r.Request.(*kmsg.AddPartitionsToTxnRequest)
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	im := s.cfg.Image()

	var partitions []metadata.TopicPartition
	var codes []*int16 // of the answer, in the order of the partitions
	refused := false
	for _, t := range req.Topics {
		rt := kmsg.NewAddPartitionsToTxnResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = make([]kmsg.AddPartitionsToTxnResponseTopicPartition, len(t.Partitions))

		allowed := s.enforce(r, toWrite, aTopic(t.Topic)) && !im.ByName[t.Topic].IsInternal()
		for i, p := range t.Partitions {
			tp, exists := partitionOf(im.ByName[t.Topic], p)
			rt.Partitions[i].Partition = p
			rt.Partitions[i].ErrorCode = whyNotAdded(allowed, exists)
			if allowed && mirrorstate.StateOf(im.ByName[t.Topic]).IsReadOnly() {
				rt.Partitions[i].ErrorCode = kerr.PolicyViolation.Code
			}
			refused = refused || rt.Partitions[i].ErrorCode != 0
			partitions = append(partitions, tp)
			codes = append(codes, &rt.Partitions[i].ErrorCode)
		}
		resp.Topics = append(resp.Topics, rt)
	}

	// Kafka adds all partitions or none: if one is refused, the others are not attempted.
	err := error(kerr.OperationNotAttempted)
	if !refused {
		err = failure(s.cfg.Transactions.Declare(ctx, req.TransactionalID,
			producerOf(req.ProducerID, req.ProducerEpoch), txn.Parts{Partitions: partitions}))
	}

	// PRODUCER_FENCED came with version 2 (KIP-588).
	if req.Version < 2 {
		err = fencedForOldClients(err)
	}

	for _, code := range codes {
		if *code == 0 {
			*code = s.code(err)
		}
	}
	return resp
}

// whyNotAdded returns the error code for a partition that cannot be a part of a transaction; 0: it
// can.
func whyNotAdded(allowed, exists bool) int16 {
	switch {
	case !allowed:
		return kerr.TopicAuthorizationFailed.Code
	case !exists:
		return kerr.UnknownTopicOrPartition.Code
	}
	return 0
}

// joinForLeaders answers another broker, transaction by transaction. The other one may know of a
// topic before this broker does, also of one that was made again under its name: its partitions
// would get no marker if they were left out.
func (s *Server) joinForLeaders(ctx context.Context,
	req *kmsg.AddPartitionsToTxnRequest) *kmsg.AddPartitionsToTxnResponse {
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	im := s.cfg.Image()
	for _, t := range req.Transactions {
		var parts txn.Parts
		unknown := false
		for _, topic := range t.Topics {
			// A group coordinator asks by this name for offsets of groups. The topic gets no markers.
			if topic.Topic == txn.OffsetsTopic {
				parts.Offsets = append(parts.Offsets, topic.Partitions...)
				continue
			}

			known := txn.TopicOf(im, topic.Topic, &topic.UnknownTags)
			for _, p := range topic.Partitions {
				tp, exists := partitionOf(known, p)
				parts.Partitions = append(parts.Partitions, tp)
				unknown = unknown || !exists
			}
		}

		if unknown {
			resp.Transactions = append(resp.Transactions, joinAnswer(t, kerr.UnknownTopicOrPartition.Code))
			continue
		}

		// Older clients name their partitions to the coordinator, and a leader only asks
		// whether they did. For newer ones the leader names them (KIP-890).
		ask := s.cfg.Transactions.Imply
		if t.VerifyOnly {
			ask = s.cfg.Transactions.Verify
		}
		code := s.code(failure(ask(ctx, t.TransactionalID, producerOf(t.ProducerID, t.ProducerEpoch), parts)))
		resp.Transactions = append(resp.Transactions, joinAnswer(t, code))
	}
	return resp
}

func joinAnswer(t kmsg.AddPartitionsToTxnRequestTransaction, code int16) kmsg.AddPartitionsToTxnResponseTransaction {
	rt := kmsg.NewAddPartitionsToTxnResponseTransaction()
	rt.TransactionalID = t.TransactionalID

	for _, topic := range t.Topics {
		r := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
		r.Topic = topic.Topic
		for _, p := range topic.Partitions {
			rp := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
			rp.Partition = p
			rp.ErrorCode = code
			r.Partitions = append(r.Partitions, rp)
		}
		rt.Topics = append(rt.Topics, r)
	}
	return rt
}

// partitionOf returns false if there is no such partition. t is nil if there is no such topic.
func partitionOf(t *metadata.Topic, partition int32) (metadata.TopicPartition, bool) {
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return metadata.TopicPartition{}, false
	}
	return metadata.TopicPartition{TopicID: t.ID, Partition: partition}, true
}

func producerOf(id int64, epoch int16) metadata.Producer {
	return metadata.Producer{ID: id, Epoch: epoch}
}

// failure makes an error of a *kerr.Error: one that is nil stays nil.
func failure(err *kerr.Error) error {
	if err == nil {
		return nil
	}
	return err
}

// fencedForOldClients returns err, or INVALID_PRODUCER_EPOCH instead of PRODUCER_FENCED, which old
// clients do not know.
func fencedForOldClients(err error) error {
	if err == kerr.ProducerFenced {
		return kerr.InvalidProducerEpoch
	}
	return err
}
