package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/ingest"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// Versions below 3 are advertised, as Kafka does, because librdkafka wants to see them. Nobody
// sends them.
var _ = register(api{key: kmsg.Produce, asks: true, min: 0, max: 13, served: 3, alias: true,
	needs: rights{{toWrite, onTopic}, {toWrite, onTransactionalID}}, handle: handleProduce})

const (
	// produceLeaderVersion is the first version of Produce that tells who leads (KIP-951).
	produceLeaderVersion = 10
	// produceAbortableVersion is the first one whose clients know TRANSACTION_ABORTABLE (KIP-890).
	produceAbortableVersion = 11
	// produceImpliesVersion is the first one whose clients do not name the partitions of a
	// transaction to its coordinator before they write there (KIP-890).
	produceImpliesVersion = 12
	// produceTopicIDVersion is the first one that names topics by id (KIP-516).
	produceTopicIDVersion = 13
)

// A pendingProduce is one produce on its way. It has what the answer needs and nothing of the
// request, whose memory goes as soon as its records are appended.
type pendingProduce struct {
	acks, version int16
	listener      string
	partitions    []metadata.TopicPartition // in the order of the answer
	resp          *kmsg.ProduceResponse
	bucketBytes   int // of the records that replicate through the bucket
}

// handleProduce appends at once, so that the requests of a connection are appended in order, and
// waits for acknowledgements later.
func handleProduce(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ProduceRequest)
	x := &pendingProduce{acks: req.Acks, version: req.Version, listener: r.listener,
		resp: kmsg.NewPtrProduceResponse()}
	parts := x.layOut(req, s.clientImage())

	if s.hasACLs {
		s.refuseForbidden(r, x, parts)
	}

	txn := ingest.Transaction{
		Implied:   req.Version >= produceImpliesVersion,
		Abortable: req.Version >= produceAbortableVersion,
	}
	if req.TransactionID != nil {
		// The coordinator may come to the question when nobody waits for the answer any more, and
		// the request's memory has another one.
		txn.ID = strings.Clone(*req.TransactionID)
		txn.Trusted = !s.cfg.Broker().VerifyTransactions
	}

	r.diskPause = s.chargeDisks(parts)
	pending := s.cfg.Producer.Append(ctx, req.Acks, req.Version, txn, parts, s.now())
	if pending.Done() {
		done := s.answerProduce(x, pending.Wait(context.Background(), 0))
		done.requestDone = true
		return done
	}

	timeout := time.Duration(req.TimeoutMillis) * time.Millisecond
	if r.connection == nil {
		return later(func(ctx context.Context) reply { return s.answerProduce(x, pending.Wait(ctx, timeout)) })
	}

	// The log has the records, so the request gives its memory back before they are acknowledged.
	end := s.countWaiting(r, x)
	return reply{requestDone: true, acknowledgement: &acknowledgement{pending: pending, produce: x, timeout: timeout,
		end: end}}
}

// countWaiting notes for varve doctor whether the bucket's latency holds a producer back.
func (s *Server) countWaiting(r *request, x *pendingProduce) (end func()) {
	if x.bucketBytes == 0 {
		return func() {}
	}

	cause := r.connection.window.Begin(x.bucketBytes, x.partitions)
	if cause != bucketpath.NotHeldBack {
		name := fmt.Sprintf("%.60q from %s", r.clientID, r.clientHost)
		s.cfg.Hub.Producers.Add(name, cause, s.now())
	}
	return r.connection.window.End
}

// layOut returns what is to be appended to each partition, and prepares an answer with a place for
// each.
func (x *pendingProduce) layOut(req *kmsg.ProduceRequest, im *metadata.Image) (parts []ingest.PartitionRequest) {
	x.resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := &x.resp.Topics[i]
		topic := topicOf(im, t.Topic, t.TopicID, req.Version >= produceTopicIDVersion)
		rt.TopicID = t.TopicID
		if topic != nil {
			rt.Topic = topic.Name
		} else {
			rt.Topic = strings.Clone(t.Topic) // the request's ends with its frame
		}

		rt.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(t.Partitions))
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := &rt.Partitions[j]
			rp.Default()
			rp.Partition = p.Partition

			part := ingest.PartitionRequest{Records: p.Records}
			if topic != nil {
				part.TopicPartition = metadata.TopicPartition{TopicID: topic.ID, Partition: p.Partition}
			}

			// Only this partition is refused. The others of the request are appended.
			if im.Partition(part.TopicPartition) == nil {
				part.Refused = kerr.UnknownTopicOrPartition
			} else if topic.IsInternal() {
				part.Refused = errInternalAppend
			} else if mirrorstate.StateOf(topic).IsReadOnly() {
				part.Refused = mirrorstate.ErrReadOnly
			} else if topic.Configs[config.ReplicationPath] == string(bucketpath.Bucket) {
				x.bucketBytes += len(p.Records)
			}

			parts = append(parts, part)
			x.partitions = append(x.partitions, part.TopicPartition)
		}
	}
	return parts
}

// refuseForbidden refuses the partitions of topics that the client may not write to, and all of
// them if it has no right to the transactional id.
func (s *Server) refuseForbidden(r *request, x *pendingProduce, parts []ingest.PartitionRequest) {
	req := r.Request.(*kmsg.ProduceRequest)
	var forbiddenID *kafkaerr.Error
	if id := req.TransactionID; id != nil && !s.enforce(r, toWrite, aTransactionalID(*id)) {
		forbiddenID = forbid(r, toWrite, aTransactionalID(*id))
	}

	// parts has the partitions of all topics in one row, in the order of the answer.
	n := 0
	for i := range x.resp.Topics {
		t := &x.resp.Topics[i]
		// A topic without a name has an id that nobody has.
		allowed := t.Topic == "" || s.writesDeadLetters(r, t.Topic) || s.enforceWrite(r, t.Topic)
		refusal := forbiddenID
		if refusal == nil && !allowed {
			refusal = forbidTopic(r, toWrite, req.Topics[i].Topic)
		}
		if refusal != nil {
			refusal = r.repeatRefusal(refusal, len(t.Partitions))
		}

		for range t.Partitions {
			if refusal != nil {
				parts[n].Refused = refusal
			}
			n++
		}
	}
}

// topicOf finds a topic by id or by name. It returns nil if there is none.
func topicOf(im *metadata.Image, name string, id metadata.TopicID, byID bool) *metadata.Topic {
	if byID {
		return im.Topics[id]
	}
	return im.ByName[name]
}

// answerProduce makes the answer from the results, which are in the order of the request. With
// acks=0 there is none, and an error ends the connection: that is the only way to tell the client.
func (s *Server) answerProduce(x *pendingProduce, results []ingest.PartitionResult) reply {
	if x.acks == 0 {
		failed := slices.ContainsFunc(results, func(r ingest.PartitionResult) bool { return r.Err != nil })
		return reply{noAnswer: true, close: failed}
	}

	im := s.clientImage()
	var leaders []kmsg.FetchResponseBroker
	n := 0
	for i := range x.resp.Topics {
		for j := range x.resp.Topics[i].Partitions {
			p := &x.resp.Topics[i].Partitions[j]
			key := x.partitions[n]
			unknownID := x.version >= produceTopicIDVersion && key.TopicID == (metadata.TopicID{})
			s.fillProduced(p, &results[n], unknownID)

			// The client learns where to go, and need not ask for metadata.
			if x.version >= produceLeaderVersion && errors.Is(results[n].Err, kerr.NotLeaderForPartition) {
				p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = currentLeader(im, key)
				leaders = withEndpoint(leaders, im, x.listener, p.CurrentLeader.LeaderID)
			}
			n++
		}
	}

	for _, l := range leaders {
		x.resp.Brokers = append(x.resp.Brokers, kmsg.ProduceResponseBroker(l))
	}
	return answer(x.resp)
}

// fillProduced fills in the answer for one partition. unknownID says that the topic was named by an
// id that nobody has.
func (s *Server) fillProduced(p *kmsg.ProduceResponseTopicPartition, r *ingest.PartitionResult, unknownID bool) {
	p.BaseOffset = r.BaseOffset
	p.LogAppendTime = r.LogAppendTime
	p.LogStartOffset = r.LogStart
	p.ErrorCode = s.code(r.Err)
	if unknownID && p.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		p.ErrorCode = kerr.UnknownTopicID.Code
	}

	if r.ErrorMessage != "" {
		p.ErrorMessage = &r.ErrorMessage
	}

	// The client learns which of the records are refused, and can leave them out (KIP-467).
	for _, e := range r.RecordErrors {
		record := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		record.RelativeOffset = e.Index
		record.ErrorMessage = &e.Message
		p.ErrorRecords = append(p.ErrorRecords, record)
	}
}
