package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator/txn"
	"varve/internal/protocol"
	"varve/internal/replication/txnrow"
)

var _ = register(api{key: kmsg.InitProducerID, asks: true, min: 0, max: 5,
	needs: rights{{toWriteIdempotently, onCluster}, {toWrite, onTransactionalID}}, handle: handleInitProducerID})

func handleInitProducerID(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.InitProducerIDRequest)
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID = -1
	resp.ProducerEpoch = -1

	err := s.checkInitProducerID(req)
	if err == nil {
		err = s.authorizeProducer(r)
	}
	if err == nil && req.TransactionalID != nil {
		err = s.refuseDuringUpgrade(s.cfg.Image())
	}
	if err != nil {
		resp.ErrorCode = s.code(err)
		return answer(resp)
	}

	return later(func(ctx context.Context) reply {
		if req.TransactionalID != nil {
			return s.initTransactions(ctx, req, resp)
		}

		// An idempotent producer without a transactional id needs no coordinator.
		id, err := s.producerIDs.next(ctx)
		if err != nil {
			// Clients ask again, as when Kafka is fetching a block.
			resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
			s.log.Warn("no producer ids", "error", err,
				"hint", "new idempotent producers wait until Postgres answers; those that run are not concerned")
			return answer(resp)
		}

		resp.ProducerID = id
		resp.ProducerEpoch = 0
		return answer(resp)
	})
}

// authorizeProducer refuses a client that has no right to its transactional id, or without one may
// write nowhere (KIP-679).
func (s *Server) authorizeProducer(r *request) error {
	id := r.Request.(*kmsg.InitProducerIDRequest).TransactionalID
	switch {
	case id != nil && !s.enforce(r, toWrite, aTransactionalID(*id)):
		return forbid(r, toWrite, aTransactionalID(*id))
	case id == nil && !s.allows(r, toWriteIdempotently, theCluster) &&
		!s.cfg.Authorizer.AllowsSome(r.principal, r.clientHost, toWrite, onTopic):
		s.auditRefusal(r, toWriteIdempotently, theCluster)
		return forbid(r, toWriteIdempotently, theCluster)
	}
	return nil
}

// initTransactions gives a transactional id to the client.
func (s *Server) initTransactions(ctx context.Context, req *kmsg.InitProducerIDRequest,
	resp *kmsg.InitProducerIDResponse) reply {
	// With an id from before, the transactional id would get yet another one next time.
	s.producerIDs.dropBelow(txnrow.FirstProducerID(s.cfg.Image()))

	producer, refusal := s.cfg.Transactions.Initialize(ctx, txn.Initialization{
		ID:      *req.TransactionalID,
		Timeout: time.Duration(req.TransactionTimeoutMillis) * time.Millisecond,
		Known:   producerOf(req.ProducerID, req.ProducerEpoch),
		FreshID: s.producerIDs.next,
	})

	err := failure(refusal)

	// PRODUCER_FENCED came with version 4 (KIP-588).
	if req.Version < 4 {
		err = fencedForOldClients(err)
	}

	resp.ErrorCode = s.code(err)
	resp.ProducerID = producer.ID
	resp.ProducerEpoch = producer.Epoch
	return answer(resp)
}

// checkInitProducerID refuses what no coordinator has to be asked about.
func (s *Server) checkInitProducerID(req *kmsg.InitProducerIDRequest) error {
	// A client names both id and epoch if it was a producer before (KIP-360), and else neither.
	if (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		return kerr.InvalidRequest
	}

	if id := req.TransactionalID; id != nil && (*id == "" || len(*id) > protocol.MaxString) {
		return kerr.InvalidRequest
	}
	return nil
}
