package server

import (
	"context"
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator/txn"
	"varve/ingest"
	"varve/internal/protocol"
	"varve/internal/protocol/commitsearch"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/commits"
	"varve/metadata"
)

var _ = register(api{key: kmsg.WriteTxnMarkers, min: 1, max: 2, slow: true,
	needs:  rights{{toActAsBroker, onCluster}, {toAlter, onCluster}}, // one of them
	refuse: refuseMarkers, handle: handleWriteTxnMarkers})

const (
	// fencingMarkers is the transaction.version from which on the epoch of a marker is above that
	// of the records (KIP-890).
	fencingMarkers = 2

	// markerTimeout is how long markers may take to be on all in-sync replicas if a tool wants them
	// to be written, which does so once.
	markerTimeout = 10 * time.Second
	// numberedTimeout is the same for a coordinator, which sends them again. Answers leave in the
	// order of their requests, so it gets no other ones from this broker meanwhile.
	numberedTimeout = time.Second
)

// handleWriteTxnMarkers serves coordinators, and kafka-transactions, which aborts a transaction
// that hangs.
func handleWriteTxnMarkers(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.WriteTxnMarkersRequest)
	isBroker := s.allows(r, toActAsBroker, theCluster)
	return later(func(ctx context.Context) reply {
		if !isBroker {
			for i := range req.Markers {
				protocol.Commit.Set(&req.Markers[i].UnknownTags, nil)
			}
		}
		resp := s.writeMarkers(ctx, req)
		if isBroker {
			s.exchangeCommits(req, resp)
			s.probeSource(ctx, req, resp)
		}
		commitsearch.Respond(req, resp, s.hasCommit)
		return answer(resp)
	})
}

// hasCommit searches the log of a partition, which need not serve clients yet: its leader may wait for a
// search, too.
func (s *Server) hasCommit(q commitsearch.Query, tp metadata.TopicPartition) (bool, error) {
	p, err := s.cfg.Partitions.Partition(tp)
	if err != nil {
		return false, err
	}
	return p.Log().HasCommit(q.Producer.ID, q.Producer.Epoch, s.now().Add(-q.Age))
}

// refuseMarkers answers for each partition: there is no other place for an error.
func refuseMarkers(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	for _, m := range req.(*kmsg.WriteTxnMarkersRequest).Markers {
		rm, codes := layOutMarker(m)
		for _, code := range codes {
			*code = err.Code.Code
		}
		resp.Markers = append(resp.Markers, rm)
	}
	commitsearch.Respond(req.(*kmsg.WriteTxnMarkersRequest), resp,
		func(commitsearch.Query, metadata.TopicPartition) (bool, error) { return false, err })
	return resp
}

// layOutMarker returns the answer to one marker, and its error codes in the order of the
// partitions.
func layOutMarker(m kmsg.WriteTxnMarkersRequestMarker) (answer kmsg.WriteTxnMarkersResponseMarker, codes []*int16) {
	answer = kmsg.NewWriteTxnMarkersResponseMarker()
	answer.ProducerID = m.ProducerID
	answer.Topics = make([]kmsg.WriteTxnMarkersResponseMarkerTopic, len(m.Topics))

	for i, t := range m.Topics {
		answer.Topics[i].Topic = t.Topic
		answer.Topics[i].Partitions = make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
		for j, p := range t.Partitions {
			answer.Topics[i].Partitions[j].Partition = p
			codes = append(codes, &answer.Topics[i].Partitions[j].ErrorCode)
		}
	}
	return answer, codes
}

func (s *Server) writeMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest) *kmsg.WriteTxnMarkersResponse {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	im := s.cfg.Image()

	var markers []ingest.Marker
	var codes []*int16 // of the answer, in the order of the markers
	for _, m := range req.Markers {
		first := len(markers)
		rm, places := layOutMarker(m)
		resp.Markers = append(resp.Markers, rm)
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				code := places[0]
				places = places[1:]

				// A marker for a deleted topic must not get into a new one of the same name:
				// TopicOf tells them apart.
				tp, ok := partitionOf(txn.TopicOf(im, t.Topic, &t.UnknownTags), p)
				if !ok {
					*code = kerr.UnknownTopicOrPartition.Code
					continue
				}

				codes = append(codes, code)
				markers = append(markers, ingest.Marker{
					TopicPartition:   tp,
					Producer:         producerOf(m.ProducerID, m.ProducerEpoch),
					Fences:           m.TransactionVersion >= fencingMarkers,
					Commit:           m.Committed,
					CoordinatorEpoch: m.CoordinatorEpoch,
					Order:            txn.OrderOf(&m.UnknownTags),
				})
			}
		}

		at, commit, isDescribed := commits.Split(protocol.Commit.Get(&m.UnknownTags))
		if isDescribed {
			s.queueCommit(commit, markers[first:])
		} else {
			at = markerTime(&m.UnknownTags)
		}
		if s.now().Sub(at).Abs() < time.Minute { // retention and the expiry of producers go by it
			for i := first; i < len(markers); i++ {
				markers[i].Time = at
			}
		}
	}

	timeout := numberedTimeout
	for _, m := range markers {
		if m.Order.Number == 0 {
			timeout = markerTimeout
		}
	}
	for i, err := range s.cfg.Producer.WriteMarkers(ctx, markers, timeout, s.now()) {
		*codes[i] = s.code(err)
	}
	return resp
}

// markerTime returns the field protocol.MarkerTime, or the zero time.
func markerTime(tags *kmsg.Tags) time.Time {
	var ms int64
	if !protocol.MarkerTime.In(tags) || protocol.MarkerTime.GetJSON(tags, &ms) != nil {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// queueCommit has the record of a transaction shipped, whose markers are about to be appended.
func (s *Server) queueCommit(commit json.RawMessage, markers []ingest.Marker) {
	r := commits.Record{Commit: commit}
	for _, m := range markers {
		if p, err := s.cfg.Partitions.Partition(m.TopicPartition); err == nil && p.Leading() &&
			p.Config().InBucket() && !p.Config().RemoteCopyDisabled {
			o := p.Offsets()
			r.Spans = append(r.Spans, commits.Span{TopicPartition: m.TopicPartition, From: o.LastStable, To: o.End})
		}
	}
	s.cfg.Commits.Add(r, time.Now())
}

// exchangeCommits serves the fields protocol.UnshippedCommits and protocol.Decisions.
func (s *Server) exchangeCommits(req *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse) {
	if protocol.UnshippedCommits.In(&req.UnknownTags) {
		records, _ := s.cfg.Commits.Unshipped(0)
		_ = protocol.UnshippedCommits.SetJSON(&resp.UnknownTags, records) // Split has checked them
	}
	var decisions []commits.Decision
	if protocol.Decisions.In(&req.UnknownTags) && protocol.Decisions.GetJSON(&req.UnknownTags, &decisions) == nil {
		s.store.RememberDecisions(decisions)
	}
}

// A decisionStore remembers the decisions of other coordinators, in case Postgres loses them.
type decisionStore interface {
	RememberDecisions([]commits.Decision)
}

// probeSource serves protocol.MirrorProbe.
func (s *Server) probeSource(ctx context.Context, req *kmsg.WriteTxnMarkersRequest, to *kmsg.WriteTxnMarkersResponse) {
	if name := protocol.MirrorProbe.Get(&req.UnknownTags); s.cfg.ProbeSource != nil && len(name) > 0 {
		_ = protocol.MirrorProbe.SetJSON(&to.UnknownTags, s.cfg.ProbeSource(ctx, string(name))) // it has only strings
	}
}
