package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator/txn"
	"varve/ingest"
	"varve/internal/protocol/commitsearch"
	"varve/internal/protocol/kafkaerr"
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
	return later(func(ctx context.Context) reply {
		resp := s.writeMarkers(ctx, req)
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
