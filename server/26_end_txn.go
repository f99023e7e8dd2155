package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator/txn"
)

var _ = register(api{key: kmsg.EndTxn, min: 0, max: 5, slow: true,
	needs: rights{{toWrite, onTransactionalID}}, handle: handleEndTxn})

// newEpochs is the first version of EndTxn whose response gives the producer the epoch for its next
// transaction (KIP-890).
const newEpochs = 5

func handleEndTxn(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.EndTxnRequest)
	return later(func(ctx context.Context) reply {
		next, refusal := s.cfg.Transactions.End(ctx, txn.Ending{
			ID:       req.TransactionalID,
			Producer: producerOf(req.ProducerID, req.ProducerEpoch),
			Commit:   req.Commit,
			Renews:   req.Version >= newEpochs,
			FreshID:  s.producerIDs.next,
		})
		err := failure(refusal)

		// PRODUCER_FENCED came with version 2 (KIP-588).
		if req.Version < 2 {
			err = fencedForOldClients(err)
		}

		resp := kmsg.NewPtrEndTxnResponse()
		resp.ErrorCode = s.code(err)
		resp.ProducerID = next.ID
		resp.ProducerEpoch = next.Epoch
		return answer(resp)
	})
}
