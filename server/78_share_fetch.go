package server

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/fetch"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/share"
	"varve/internal/share/delivery"
	"varve/metadata"
)

var _ = register(api{key: kmsg.ShareFetch, asks: true, min: 1, max: 2,
	needs: rights{{toRead, onGroup}, {toRead, onTopic}}, handle: handleShareFetch})

// The values of ShareAcquireMode (KIP-1206).
const batchOptimized, recordLimit = 0, 1

// handleShareFetch stores the request's acknowledgements, and only then acquires records: their locks do not run
// while Postgres is slow, and the window has the room that the acknowledgements have made.
func handleShareFetch(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ShareFetchRequest)
	deadline := time.Now().Add(time.Duration(max(req.MaxWaitMillis, 0)) * time.Millisecond)
	acks := acksOfShareFetch(req)
	session, err := s.shareFetchSession(ctx, r, acks)
	if err != nil {
		return s.refuseShareFetch(req, err, deadline)
	}

	if !acks.present {
		acks = &shareAcks{}
	}
	s.startAcks(r, session.Member, acks, req.IsRenewAck)
	q := s.shareFetchRequest(r, session, deadline)

	return reply{forNews: true, wait: func(poll context.Context) reply {
		acks.wait(ctx) // also while the server stops
		if req.ShareSessionEpoch == share.FinalEpoch {
			s.cfg.Shares.CloseSession(session)
		}
		results, busy := s.cfg.Shares.Fetch(poll, q)
		r.bill.chargeTime(busy)
		return s.shareFetchResponse(r, session.Group, results, acks)
	}}
}

// refuseShareFetch has a client that gets no session wait until deadline, since it will retry at once.
func (s *Server) refuseShareFetch(req kmsg.Request, err error, deadline time.Time) reply {
	refused := answer(refuseWhole(req, s.refusal(err)))
	if !errors.Is(err, kerr.ShareSessionLimitReached) {
		return refused
	}
	return reply{forNews: true, wait: func(ctx context.Context) reply {
		select {
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
		}
		return refused
	}}
}

func acksOfShareFetch(req *kmsg.ShareFetchRequest) *shareAcks {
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
	return acks
}

// shareFetchSession checks the request as a whole, and opens or continues its session. conn ends with the connection.
func (s *Server) shareFetchSession(conn context.Context, r *request, acks *shareAcks) (*share.Session, error) {
	req := r.Request.(*kmsg.ShareFetchRequest)
	member, err := s.shareMember(r, req.GroupID, req.MemberID)
	switch {
	case err != nil:
		return nil, err
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMillis != 0:
		return nil, kafkaerr.New(kerr.InvalidRequest,
			"With IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0.")
	case req.ShareAcquireMode != batchOptimized && req.ShareAcquireMode != recordLimit:
		return nil, kafkaerr.New(kerr.InvalidRequest, "ShareAcquireMode must be 0 or 1.")
	case req.ShareSessionEpoch == share.InitialEpoch && acks.present:
		return nil, kafkaerr.New(kerr.InvalidRequest, "A request that opens a share session cannot acknowledge.")
	case req.ShareSessionEpoch == share.InitialEpoch:
		return s.cfg.Shares.OpenSession(conn, member, acks.partitions)
	}

	var forget []metadata.TopicPartition
	for _, t := range req.ForgottenTopicsData {
		for _, p := range t.Partitions {
			forget = append(forget, metadata.TopicPartition{TopicID: t.TopicID, Partition: p})
		}
	}
	return s.cfg.Shares.ContinueSession(member, req.ShareSessionEpoch, acks.partitions, forget)
}

// shareFetchRequest returns what to fetch. That is nothing for a client beyond its quota: it would hold records
// while it is throttled.
func (s *Server) shareFetchRequest(r *request, session *share.Session, deadline time.Time) *share.FetchRequest {
	req := r.Request.(*kmsg.ShareFetchRequest)
	most := min(r.bill.mostFetched(), s.fetchBytes(req.MaxBytes))
	q := &share.FetchRequest{Session: session, Superseded: session.Superseded(),
		Deadline: deadline, MinBytes: min(int(req.MinBytes), most), MaxBytes: most, MaxRecords: int(req.MaxRecords),
		BatchSize: int(req.BatchSize), RecordLimit: req.ShareAcquireMode == recordLimit}
	if req.IsRenewAck || req.ShareSessionEpoch == share.FinalEpoch || r.bill.pauseIfOwing() {
		return q
	}

	im := s.clientImage()
	q.Partitions, q.Refused = session.Partitions(), map[metadata.TopicPartition]error{}
	for _, tp := range q.Partitions {
		if err := s.checkSharePartition(r, im, tp); err != nil {
			q.Refused[tp] = err
		}
	}
	return q
}

// shareFetchResponse makes the response, which owns the results from here on.
func (s *Server) shareFetchResponse(r *request, group string, results []share.Result, acks *shareAcks) reply {
	resp := kmsg.NewPtrShareFetchResponse()
	resp.AcquisitionLockTimeoutMillis = int32(s.cfg.Shares.LockDuration(group).Milliseconds())
	hints := shareHints{im: s.clientImage(), listener: r.listener}
	topics := map[metadata.TopicID]int{}
	add := func(result *share.Result) {
		if _, ok := topics[result.TopicID]; !ok {
			topics[result.TopicID] = len(resp.Topics)
			resp.Topics = append(resp.Topics, kmsg.ShareFetchResponseTopic{TopicID: result.TopicID})
		}
		t := &resp.Topics[topics[result.TopicID]]
		t.Partitions = append(t.Partitions, s.sharedPartition(result, acks.all[result.TopicPartition].err, &hints))
	}

	read := make([]fetch.PartitionResult, len(results))
	records := make(map[metadata.TopicPartition]*commitlog.Slice, len(results))
	for i := range results {
		read[i] = results[i].PartitionResult
		records[results[i].TopicPartition] = &read[i].Records
		add(&results[i])
	}
	for _, tp := range acks.partitions {
		if records[tp] == nil {
			add(&share.Result{TopicPartition: tp})
		}
	}
	for _, e := range hints.endpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareFetchResponseNodeEndpoint(e))
	}
	return reply{body: newShareFetchBody(resp, records, read), remoteBytes: fetch.RemoteBytes(read)}
}

func (s *Server) sharedPartition(r *share.Result, ackErr error,
	hints *shareHints) kmsg.ShareFetchResponseTopicPartition {
	p := kmsg.ShareFetchResponseTopicPartition{Partition: r.Partition, ErrorCode: s.code(r.Err),
		ErrorMessage: explain(r.Err), AcknowledgeErrorCode: s.code(ackErr), AcknowledgeErrorMessage: explain(ackErr)}
	p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = hints.leader(r.TopicPartition, errors.Join(r.Err, ackErr))
	for _, a := range r.Acquired {
		p.AcquiredRecords = append(p.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
			FirstOffset: a.First, LastOffset: a.Last, DeliveryCount: a.DeliveryCount})
	}
	return p
}
