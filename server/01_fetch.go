package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/fetch"
	"varve/metadata"
)

var _ = register(api{key: kmsg.Fetch, asks: true, min: 4, max: 18, alias: true,
	needs: rights{{toRead, onTopic}, {toActAsBroker, onCluster}}, handle: handleFetch})

const (
	// fetchStorageErrorVersion is the first version of Fetch whose clients know KAFKA_STORAGE_ERROR
	// (KIP-112).
	fetchStorageErrorVersion = 6
	// fetchSessionVersion is the first one with sessions (KIP-227).
	fetchSessionVersion = 7
	// fetchRackVersion is the first one that tells the consumer's rack (KIP-392).
	fetchRackVersion = 11
	// fetchEmptyBatchVersion is the first one whose clients get batches without records. kafka-go
	// (10) and kafkajs (11) cannot read those. Mirrors, repairs and commands would take a gap in
	// their place for compaction. Those of every release use later versions.
	fetchEmptyBatchVersion = 12
	// fetchKafkaGoVersion is the last one that kafka-go's Reader sends.
	fetchKafkaGoVersion = 10
	// fetchTopicIDVersion is the first one that names topics by id (KIP-516).
	fetchTopicIDVersion = 13
	// fetchLeaderVersion is the first one that tells where a leader is (KIP-951).
	fetchLeaderVersion = 16

	// newSessionEpoch and noSessionEpoch are the session epochs of full fetches (KIP-227).
	newSessionEpoch, noSessionEpoch = 0, -1
	// defaultFetchBytes is fetch.max.bytes when it is not set.
	defaultFetchBytes = 55 << 20
	// manyEntries is how many partitions a request may name without being looked through for
	// duplicates.
	manyEntries = 1000
)

// A pendingFetch is one fetch on its way.
type pendingFetch struct {
	req      *kmsg.FetchRequest
	im       *metadata.Image
	listener string
	// entries are the partitions that are asked for, in the order of the answer.
	entries []fetch.SessionEntry
	session *fetch.Session // nil: none
	// incremental says that the answer names only what is news (KIP-227).
	incremental bool
}

// handleFetch answers at once if there is enough to read. Otherwise it returns a wait for news,
// which does not hold up the connection's next request.
func handleFetch(ctx context.Context, s *Server, r *request) reply {
	x := &pendingFetch{req: r.Request.(*kmsg.FetchRequest), im: s.cfg.Image(), listener: r.listener}

	// A follower's fetch acknowledges records. A client that only says that it is a broker must
	// not do that.
	if isFollowers(x.req) {
		if !s.enforce(r, toActAsBroker, theCluster) {
			return s.refuseFollower(r, x.im, kerr.TopicAuthorizationFailed)
		}
		return handleFollowerFetch(s, r, x.im)
	}

	x.im = s.visible.Image(x.im) // a consumer of a deleted topic still has its id
	if err := s.openSession(x); err != nil {
		resp := kmsg.NewPtrFetchResponse()
		resp.ErrorCode = s.code(err)
		return answer(resp)
	}

	// A client beyond its quota is answered at once, and told how long to wait (KIP-219).
	if r.bill.pauseIfOwing() {
		return s.fetchNothing(x)
	}

	q := s.consumerFetch(x, r.bill.mostFetched())
	if r.connection != nil && x.mayTakeTurns() {
		q.Closed = r.connection.ctx.Done()
	}
	if s.hasACLs {
		s.refuseForbiddenFetch(r, x, q)
	}

	if behind := s.noteOffsetsFetch(x, q); len(behind) > 0 {
		q.MaxWait = time.Duration(max(x.req.MaxWaitMillis, 0)) * time.Millisecond
		return reply{forNews: true, wait: func(ctx context.Context) reply {
			s.cfg.OffsetsFeed.CatchUp(ctx, behind)
			return s.answerFetch(x, s.cfg.Fetcher.Fetch(ctx, q))
		}}
	}

	// q has no time to wait yet: this read returns what there is.
	results := s.cfg.Fetcher.Fetch(ctx, q)
	if x.req.MaxWaitMillis <= 0 || fetch.Enough(q, results) {
		return s.answerFetch(x, results)
	}

	// A long poll reads anew when there is news, or when its time is over.
	fetch.Release(results)
	q.MaxWait = time.Duration(x.req.MaxWaitMillis) * time.Millisecond
	return reply{forNews: true, wait: func(ctx context.Context) reply {
		return s.answerFetch(x, s.cfg.Fetcher.Fetch(ctx, q))
	}}
}

// isFollowers returns true if a fetch says that it is another broker's.
func isFollowers(req *kmsg.FetchRequest) bool { return max(req.ReplicaID, req.ReplicaState.ID) >= 0 }

// fetchNothing answers a client that is throttled, without any partition (KIP-219). If the client
// asked for a new session, it does not get it: it would take this empty answer for the state of all
// its partitions.
func (s *Server) fetchNothing(x *pendingFetch) reply {
	resp := kmsg.NewPtrFetchResponse()
	switch {
	case x.session == nil: // there is none, or it has ended with this request
	case x.incremental:
		resp.SessionID = x.session.ID
	default:
		s.cfg.Fetcher.Sessions.Close(x.session.ID)
	}
	return answer(resp)
}

// refuseForbiddenFetch marks the partitions of topics that the client may not read. A session may
// be older than the ACLs.
func (s *Server) refuseForbiddenFetch(r *request, x *pendingFetch, q *fetch.Request) {
	for i := range x.entries {
		topic := x.im.Topics[q.Partitions[i].TopicPartition.TopicID]
		name := x.entries[i].Topic
		if topic != nil {
			name = topic.Name
		}

		if name != "" && !s.enforce(r, toRead, aTopic(name)) { // without a name: an id that nobody has
			q.Partitions[i].Refused = kerr.TopicAuthorizationFailed
		}
	}
}

// consumerFetch returns the request to package fetch, one that does not wait. most is how many
// bytes the client's quota allows.
func (s *Server) consumerFetch(x *pendingFetch, most int) *fetch.Request {
	req := x.req
	most = min(most, s.fetchBytes(req.MaxBytes))
	q := &fetch.Request{MaxBytes: most, MinBytes: min(int(req.MinBytes), most), ReadCommitted: req.IsolationLevel == 1,
		FromFollower: req.Version >= fetchRackVersion, Partitions: make([]fetch.PartitionRequest, len(x.entries))}
	q.OmitEmpty = req.Version < fetchEmptyBatchVersion
	q.DeliversMarkers = x.mayBeKafkaGo()

	// Kafka, too, sends consumers to near replicas only if replica.selector.class says so.
	if s.cfg.Broker().RackAwareReads {
		q.Rack = req.Rack
	}

	for i := range x.entries {
		q.Partitions[i] = x.entries[i].Request
	}
	return q
}

// mayTakeTurns returns true if the consumer can do with records of some of its partitions. One that
// asks for a single partition, without a session, cannot: the console and commands read many in that
// way over one connection, and wait for each.
func (x *pendingFetch) mayTakeTurns() bool { return x.session != nil || len(x.entries) > 1 }

// mayBeKafkaGo returns true for every fetch of kafka-go's Reader: that names one partition, and has
// the same limit for it as for the response. Another client that asks so gets the same records, but
// sarama then needs a fetch for each offset of empty batches.
func (x *pendingFetch) mayBeKafkaGo() bool {
	return x.req.Version <= fetchKafkaGoVersion && len(x.entries) == 1 &&
		x.entries[0].Request.MaxBytes == int(x.req.MaxBytes)
}

// fetchBytes bounds an answer by the request and by fetch.max.bytes.
func (s *Server) fetchBytes(asked int32) int {
	limit := int(s.cfg.Broker().FetchMaxBytes)
	if limit <= 0 {
		limit = defaultFetchBytes
	}
	return min(int(asked), limit)
}

// openSession fills in the session and the partitions that are asked for. Without a session the
// request names them all; a session remembers them, and the request names the changes (KIP-227).
func (s *Server) openSession(x *pendingFetch) (err error) {
	req := x.req
	sessions := &s.cfg.Fetcher.Sessions
	byID := req.Version >= fetchTopicIDVersion
	asked := entriesOf(x.im, req)

	// An incremental fetch names only what has changed since the one before it.
	hasSession := req.Version >= fetchSessionVersion
	if hasSession && req.SessionEpoch != newSessionEpoch && req.SessionEpoch != noSessionEpoch {
		x.incremental = true
		x.session, x.entries, err = sessions.Next(req.SessionID, req.SessionEpoch, byID, asked, forgottenOf(req),
			s.now())
		resolveAgain(x.im, x.entries, byID)
		return err
	}

	// A full fetch names everything. It ends the session that it gives, and may begin another one.
	x.entries = asked
	if !hasSession {
		return nil
	}
	if req.SessionID != 0 {
		sessions.Close(req.SessionID)
	}

	if req.SessionEpoch == newSessionEpoch {
		slots := int(s.cfg.Broker().FetchSessionSlots)
		x.session = sessions.Open(slices.Clone(asked), byID, slots, s.now())
	}
	return nil
}

// resolveAgain finds the topics of a session's entries: since the session began one may have been
// made, or made again.
func resolveAgain(im *metadata.Image, entries []fetch.SessionEntry, byID bool) {
	for i := range entries {
		e := &entries[i]
		e.Request.TopicPartition.TopicID = metadata.TopicID{}
		if topic := topicOf(im, e.Topic, e.AskedID, byID); topic != nil {
			e.Request.TopicPartition.TopicID = topic.ID
		}
	}
}

// entriesOf resolves the partitions of a request. Names are copied, because those of the request
// end with its frame.
func entriesOf(im *metadata.Image, req *kmsg.FetchRequest) (entries []fetch.SessionEntry) {
	for i := range req.Topics {
		t := &req.Topics[i]
		var id metadata.TopicID
		if topic := topicOf(im, t.Topic, t.TopicID, req.Version >= fetchTopicIDVersion); topic != nil {
			id = topic.ID
		}

		name := strings.Clone(t.Topic)
		for j := range t.Partitions {
			p := askedOf(id, &t.Partitions[j])
			entries = append(entries, fetch.NewEntry(name, t.TopicID, p))
		}
	}

	if len(entries) > manyEntries {
		entries = lastOfEach(entries)
	}
	return entries
}

// askedOf returns what a request asks of one partition of a topic.
func askedOf(topic metadata.TopicID, p *kmsg.FetchRequestTopicPartition) fetch.PartitionRequest {
	return fetch.PartitionRequest{
		TopicPartition:     metadata.TopicPartition{TopicID: topic, Partition: p.Partition},
		CurrentLeaderEpoch: p.CurrentLeaderEpoch,
		Offset:             p.FetchOffset,
		LastFetchedEpoch:   p.LastFetchedEpoch,
		MaxBytes:           int(p.PartitionMaxBytes),
	}
}

// lastOfEach drops what is named again later in a request: as Kafka, which takes the last.
func lastOfEach(entries []fetch.SessionEntry) []fetch.SessionEntry {
	type key struct {
		topic     string
		id        metadata.TopicID
		partition int32
	}

	at := map[key]int{}
	out := entries[:0]
	for _, e := range entries {
		k := key{e.Topic, e.AskedID, e.Request.TopicPartition.Partition}
		i, known := at[k]
		if known {
			out[i] = e
			continue
		}

		at[k] = len(out)
		out = append(out, e)
	}
	return slices.Clone(out) // the request may wait for long, and entries may be large
}

// forgottenOf returns the partitions that a request takes out of its session.
func forgottenOf(req *kmsg.FetchRequest) (entries []fetch.SessionEntry) {
	for _, t := range req.ForgottenTopics {
		for _, p := range t.Partitions {
			entries = append(entries, fetch.NewEntry(t.Topic, t.TopicID,
				fetch.PartitionRequest{TopicPartition: metadata.TopicPartition{Partition: p}}))
		}
	}
	return entries
}

// answerFetch makes the answer, which owns the results from here on.
func (s *Server) answerFetch(x *pendingFetch, results []fetch.PartitionResult) reply {
	s.cfg.Fetcher.Count(results)
	resp := kmsg.NewPtrFetchResponse()

	// A session remembers what the client was told. An incremental answer leaves out the
	// partitions of which there is no news.
	var news []bool
	if x.session != nil {
		resp.SessionID = x.session.ID
		news = x.session.MarkTold(x.entries, results)
	}

	im := s.clientImage() // leaders may have changed since the fetch began to wait
	records := make([]*commitlog.Slice, 0, len(x.entries))
	for i := range x.entries {
		if x.incremental && news != nil && !news[i] {
			continue
		}

		e := &x.entries[i]
		key := e.Request.TopicPartition
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition = key.Partition
		s.fillFetched(&p, &results[i], x.req, key.TopicID != (metadata.TopicID{}))

		// The client learns who leads now, and need not ask for metadata (KIP-951).
		if x.req.Version >= fetchLeaderVersion && leadsElsewhere(results[i].Err) {
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = currentLeader(im, key)
			resp.Brokers = withEndpoint(resp.Brokers, im, x.listener, p.CurrentLeader.LeaderID)
		}

		topic := topicOfAnswer(resp, e.Topic, e.AskedID)
		topic.Partitions = append(topic.Partitions, p)
		records = append(records, &results[i].Records)
	}
	return reply{body: newFetchBody(resp, x.req.Version, records, results), remoteBytes: fetch.RemoteBytes(results)}
}

// leadsElsewhere returns true if a client that gets err has to go to another broker, or to know of
// a new leader epoch.
func leadsElsewhere(err error) bool {
	return errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.FencedLeaderEpoch)
}

// topicOfAnswer returns the place for the next partition of a topic: the last topic of the answer,
// or a new one if that is another.
func topicOfAnswer(resp *kmsg.FetchResponse, name string, id metadata.TopicID) *kmsg.FetchResponseTopic {
	n := len(resp.Topics)
	if n == 0 || resp.Topics[n-1].Topic != name || resp.Topics[n-1].TopicID != id {
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic = name
		topic.TopicID = id
		resp.Topics = append(resp.Topics, topic)
	}
	return &resp.Topics[len(resp.Topics)-1]
}

// fillFetched fills in the answer for one partition, but for its records.
func (s *Server) fillFetched(p *kmsg.FetchResponseTopicPartition, r *fetch.PartitionResult, req *kmsg.FetchRequest,
	knownTopic bool) {
	if r.Err != nil {
		s.fillFetchError(p, r.Err, req, knownTopic)
		return
	}

	p.HighWatermark = r.HighWatermark
	p.LastStableOffset = r.LastStable
	p.LogStartOffset = r.LogStart

	// The consumer reads from that replica next, which is in its own rack (KIP-392).
	if r.Near != nil {
		p.PreferredReadReplica = int32(*r.Near)
	}

	// The reader has records that this log has not. It must remove them before it reads on.
	if r.Diverging != nil {
		p.DivergingEpoch.Epoch = r.Diverging.Epoch
		p.DivergingEpoch.EndOffset = r.Diverging.StartOffset
		return
	}

	// A consumer that reads committed records gets a list, be it empty.
	if req.IsolationLevel == 1 {
		p.AbortedTransactions = make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, len(r.Aborted))
		for i, a := range r.Aborted {
			p.AbortedTransactions[i].ProducerID = a.ProducerID
			p.AbortedTransactions[i].FirstOffset = a.FirstOffset
		}
	}
}

func (s *Server) fillFetchError(p *kmsg.FetchResponseTopicPartition, err error, req *kmsg.FetchRequest,
	knownTopic bool) {
	// Older clients do not know KAFKA_STORAGE_ERROR. This error has them ask another broker.
	if req.Version < fetchStorageErrorVersion && errors.Is(err, kerr.KafkaStorageError) {
		err = kerr.NotLeaderForPartition
	}

	p.ErrorCode = s.code(err)
	p.HighWatermark = -1
	p.LastStableOffset = -1
	p.LogStartOffset = -1

	// Kafka's list is empty, not null, if it has refused the partition before it read the log.
	unknown := errors.Is(err, kerr.UnknownTopicOrPartition)
	if unknown || errors.Is(err, kerr.TopicAuthorizationFailed) {
		p.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	}

	if unknown && req.Version >= fetchTopicIDVersion && !knownTopic {
		p.ErrorCode = kerr.UnknownTopicID.Code
	}
}
