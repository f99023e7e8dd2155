package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/share"
	"varve/internal/share/delivery"
	"varve/metadata"
)

var _ = register(api{key: kmsg.ShareAcknowledge, asks: true, min: 1, max: 2,
	needs: rights{{toRead, onGroup}, {toRead, onTopic}}, handle: handleShareAcknowledge})

// handleShareAcknowledge responds when the acknowledgements are durable.
func handleShareAcknowledge(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ShareAcknowledgeRequest)
	member, err := s.shareMember(r, req.GroupID, req.MemberID)
	var session *share.Session
	if err == nil {
		session, err = s.cfg.Shares.ContinueSession(member, req.ShareSessionEpoch, nil, nil)
	}
	if err != nil {
		return answer(refuseWhole(req, s.refusal(err)))
	}

	acks := &shareAcks{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			batches := make([]delivery.Ack, len(p.AcknowledgementBatches))
			for i, b := range p.AcknowledgementBatches {
				batches[i] = delivery.Ack{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes}
			}
			acks.add(metadata.TopicPartition{TopicID: t.TopicID, Partition: p.Partition}, batches)
		}
	}
	s.startAcks(r, member, acks, req.IsRenewAck)

	return later(func(ctx context.Context) reply {
		acks.wait(ctx)
		if req.ShareSessionEpoch == share.FinalEpoch {
			s.cfg.Shares.CloseSession(session)
		}
		return answer(s.shareAcknowledgeResponse(r, member.Group, acks))
	})
}

func (s *Server) shareAcknowledgeResponse(r *request, group string, acks *shareAcks) kmsg.Response {
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	resp.AcquisitionLockTimeoutMillis = int32(s.cfg.Shares.LockDuration(group).Milliseconds())
	hints := shareHints{im: s.clientImage(), listener: r.listener}
	topics := map[metadata.TopicID]int{}
	for _, tp := range acks.partitions {
		err := acks.all[tp].err
		p := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: tp.Partition, ErrorCode: s.code(err),
			ErrorMessage: explain(err)}
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = hints.leader(tp, err)

		if _, ok := topics[tp.TopicID]; !ok {
			topics[tp.TopicID] = len(resp.Topics)
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: tp.TopicID})
		}
		t := &resp.Topics[topics[tp.TopicID]]
		t.Partitions = append(t.Partitions, p)
	}
	for _, e := range hints.endpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	return resp
}
