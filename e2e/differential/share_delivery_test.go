//go:build e2e

package differential

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/e2e/compare"
	"varve/internal/share/delivery"
)

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func (m *shareMember) endSession() {
	m.session, m.partitions, m.held = 0, nil, [ledgerPartitions][]int64{}
}

// awaitReleases waits until the members' sessions are gone, and the release of their records is stored.
func (s *sequence) awaitReleases(members ...*shareMember) {
	q := s.queue
	for _, m := range members {
		probe := &kmsg.ShareAcknowledgeRequest{Version: 1, GroupID: &q.group, MemberID: &m.id, ShareSessionEpoch: 1e6}
		for _, l := range s.admin.each() {
			must(l.await(probe, func(r kmsg.Response) bool {
				return r.(*kmsg.ShareAcknowledgeResponse).ErrorCode == kerr.ShareSessionNotFound.Code
			}))
		}
	}

	// Kafka's read of the state queues behind its writes. Here any acknowledgement does, even of no record.
	for p := range int32(ledgerPartitions) {
		must(s.admin.kafka.try(&kmsg.DescribeShareGroupOffsetsRequest{
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: q.group}}}))
		must(s.admin.here.try(&kmsg.ShareFetchRequest{Version: 1, GroupID: &q.group, MemberID: &q.keeper.id}))
		last := s.acknowledgeOf(q.keeper, p,
			[]ackBatch{{FirstOffset: -1, LastOffset: -1, AcknowledgeTypes: []int8{delivery.Gap}}})
		last.ShareSessionEpoch = -1
		s.ids.Substitute(last)
		must(s.admin.here.try(last))
	}
}

// queuePartition is mostly the first, so that members compete.
func (s *sequence) queuePartition() int32 { return pick[int32](s, 0, 0, 0, 0, 1) }

func (s *sequence) enqueue() { s.enqueueTo(s.queuePartition()) }

func (s *sequence) enqueueTo(partition int32) {
	for range 1 + s.IntN(3) {
		b := record.NewBuilder()
		for i := range 1 + s.IntN(9) {
			b.Add(written, nil, fmt.Append(nil, i))
		}
		s.sendInAnyVersion(&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: s.ledger.name, TopicID: s.ledger.id,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.Build()}}}}}, "")
	}
}

func (s *sequence) trimQueue() {
	q := s.queue
	q.trimmed = true
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: s.ledger.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: s.Int64N(20)}}}}}
	response := s.sendInAnyVersion(req, "").(*kmsg.DeleteRecordsResponse)

	q.logStart = max(q.logStart, response.Topics[0].Partitions[0].LowWatermark)
	for _, m := range q.members {
		q.pastLock = q.pastLock || len(m.held[0]) > 0 && slices.Min(m.held[0]) < q.logStart
	}
}

// acquiresDeleted reports whether a response has acquired a record below the log start. Kafka's may, if that is inside
// a batch.
func (q *queue) acquiresDeleted(response kmsg.Response) bool {
	fetched, ok := response.(*kmsg.ShareFetchResponse)
	if !ok {
		return false
	}
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			if p.Partition == 0 && len(p.AcquiredRecords) > 0 && p.AcquiredRecords[0].FirstOffset < q.logStart {
				return true
			}
		}
	}
	return false
}

// primeKafka has Kafka read the partitions without acquiring anything, until it lists at least so many. It
// responds without records while it loads a partition, and to the fetch by which it notices a new log start.
func (s *sequence) primeKafka(listed int) {
	keeper := s.queue.keeper
	req := &kmsg.ShareFetchRequest{Version: 1, GroupID: &s.queue.group, MemberID: &keeper.id, MaxBytes: 1 << 20,
		MaxRecords: -1, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.ledger.id,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: 0}, {Partition: 1}}}}}
	must(keeper.kafka.await(req, func(r kmsg.Response) bool {
		topics := r.(*kmsg.ShareFetchResponse).Topics
		return listed == 0 || len(topics) == 1 && len(topics[0].Partitions) >= listed
	}))
}

// fetchOf returns a member's next fetch, of one partition.
func (s *sequence) fetchOf(m *shareMember, partition int32) *kmsg.ShareFetchRequest {
	req := &kmsg.ShareFetchRequest{GroupID: &s.queue.group, MemberID: &m.id, ShareSessionEpoch: m.session,
		MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: pick[int32](s, 1, 2, 3, 5, 10, 20, 500),
		BatchSize: pick[int32](s, 1, 4, 10, 500), ShareAcquireMode: int8(s.IntN(2)),
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.ledger.id,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition}}}}}
	s.version(req)
	others := slices.DeleteFunc(slices.Clone(m.partitions), func(p int32) bool { return p == partition })
	if len(others) > 0 {
		req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{
			{TopicID: s.ledger.id, Partitions: others}}
	}
	return req
}

func (s *sequence) shareFetch() {
	m, partition, what := pick(s, s.queue.members...), s.queuePartition(), ""
	req := s.fetchOf(m, partition)
	var acks []ackBatch
	switch n := s.IntN(16); {
	case n < 2: // with room for all: which partition comes first is free
		req.ForgottenTopicsData, req.MaxRecords, what = nil, 2000, "whole session"
		if s.chance(2) {
			req.Topics = nil
		}
	case n < 6:
		acks, what = s.acksOf(m, partition, delivery.Accept, delivery.Accept, delivery.Reject, delivery.Gap)
	case n == 6:
		req.Version, req.IsRenewAck, req.MinBytes, req.MaxBytes, req.MaxRecords = 2, true, 0, 0, 0
		acks, what = s.acksOf(m, partition, delivery.Renew, delivery.Renew, delivery.Accept, delivery.Release)
	case n == 7 && s.chance(2):
		req.ShareSessionEpoch, req.ForgottenTopicsData = -1, nil
		acks, what = s.acksOf(m, partition, delivery.Accept, delivery.Release)
	case n == 8:
		req.MaxBytes, what = 1, "one batch"
	}
	for _, a := range acks {
		p := &req.Topics[0].Partitions[0]
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(a))
	}
	s.sendFetch(m, req, what)
}

func (s *sequence) wrongShareFetch() {
	m := pick(s, s.queue.members...)
	req, what := s.fetchOf(m, 0), ""
	switch s.IntN(7) {
	case 0:
		req.ShareSessionEpoch, what = pick(s, m.session+1, 1000, -2), "wrong epoch"
	case 1:
		req.ShareSessionEpoch, req.ForgottenTopicsData, what = 0, nil, "new session"
	case 2:
		req.MemberID, req.ShareSessionEpoch, what = pick(s, nil, new(""), new("nobody")), 1, "wrong member"
	case 3:
		req.GroupID, req.ShareSessionEpoch, what = pick(s, nil, new(""), new("none")), 1, "wrong group"
	case 4:
		req.Version, req.IsRenewAck, what = 2, true, "renewal with limits"
	case 5:
		req, what = s.fetchOf(m, 99), "unknown partition"
	default:
		req.Topics[0].TopicID, req.MaxRecords, what = [16]byte{1, 2, 3}, 2000, "unknown topic"
	}
	s.sendFetch(m, req, what)
}

// sendFetch notes what the member acquires.
func (s *sequence) sendFetch(m *shareMember, req *kmsg.ShareFetchRequest, what string) {
	if s.queue.trimmed {
		s.primeKafka(0)
	}
	response, ok := s.sendAs(m, req, what).(*kmsg.ShareFetchResponse)
	if !ok || response.ErrorCode != 0 {
		return
	}
	for _, t := range req.Topics {
		if p := t.Partitions[0].Partition; !slices.Contains(m.partitions, p) {
			m.partitions = append(m.partitions, p)
		}
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			for _, r := range p.AcquiredRecords {
				for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
					m.held[p.Partition] = append(m.held[p.Partition], offset)
				}
			}
		}
	}
	s.advanceSession(m, req.ShareSessionEpoch)
}

func (s *sequence) sendAs(m *shareMember, req kmsg.Request, what string) kmsg.Response {
	s.speaker = m.links
	defer func() { s.speaker = s.admin }()
	return s.send(req, s.queue.describe(what))
}

func (s *sequence) advanceSession(m *shareMember, sent int32) {
	if m.session = sent + 1; sent == -1 {
		m.endSession()
		s.awaitReleases(m)
	}
}

func (s *sequence) dropConnection() {
	m := pick(s, s.queue.members...)
	m.close()
	s.advanceSession(m, -1)
}

// takeHeld returns acknowledgements of the member's records from one index to another, and forgets them.
func (s *sequence) takeHeld(m *shareMember, partition int32, from, to int, types ...int8) (acks []ackBatch) {
	held := m.held[partition]
	slices.Sort(held)
	perOffset := s.chance(2)
	var renewed []int64
	for _, offset := range held[from:to] {
		if n := len(acks); n == 0 || acks[n-1].LastOffset+1 != offset || s.chance(10) {
			acks = append(acks, ackBatch{FirstOffset: offset})
		}
		a := &acks[len(acks)-1]
		if a.LastOffset = offset; perOffset || a.AcknowledgeTypes == nil {
			a.AcknowledgeTypes = append(a.AcknowledgeTypes, pick(s, types...))
		}
		if a.AcknowledgeTypes[len(a.AcknowledgeTypes)-1] == delivery.Renew {
			renewed = append(renewed, offset)
		}
	}
	m.held[partition] = slices.Replace(held, from, to, renewed...)
	return acks
}

// acksOf returns acknowledgements of some of the member's records, which sometimes end with a wrong one.
func (s *sequence) acksOf(m *shareMember, partition int32, types ...int8) (acks []ackBatch, what string) {
	held := slices.Clone(m.held[partition])
	from, to := 0, len(held)
	if to > 0 && s.chance(2) {
		from = s.IntN(to)
		to -= s.IntN(to - from)
	}
	acks = s.takeHeld(m, partition, from, to, types...)
	if !s.chance(5) {
		return acks, ""
	}
	m.held[partition] = held
	wrong := ackBatch{FirstOffset: s.Int64N(20), AcknowledgeTypes: []int8{delivery.Accept}}
	if len(acks) > 0 {
		wrong.FirstOffset = acks[len(acks)-1].LastOffset + s.Int64N(4) - 1
	}
	wrong.LastOffset = wrong.FirstOffset + pick[int64](s, 0, 0, 1, 3, -1, 1<<40)
	if s.chance(3) {
		wrong.AcknowledgeTypes = pick(s, []int8{}, []int8{-1}, []int8{5}, []int8{delivery.Renew}, []int8{1, 3, 1})
	}
	return append(acks, wrong), "wrong acknowledgement"
}

func (s *sequence) shareAcknowledge() {
	m, partition := pick(s, s.queue.members...), s.queuePartition()
	if len(m.held[partition]) == 0 && !s.chance(5) {
		s.sendFetch(m, s.fetchOf(m, partition), "")
	}
	types := []int8{delivery.Accept, delivery.Accept, delivery.Release, delivery.Release, delivery.Release,
		delivery.Reject, delivery.Gap}
	renew := s.chance(6)
	if renew {
		types = append(types, delivery.Renew, delivery.Renew)
	}
	acks, what := s.acksOf(m, partition, types...)
	req := s.acknowledgeOf(m, partition, acks)
	req.IsRenewAck = renew
	switch s.IntN(40) {
	case 0:
		req.ShareSessionEpoch = -1
	case 1:
		req.ShareSessionEpoch, what = pick(s, 0, m.session+1, -2), "wrong epoch"
	case 2:
		req.MemberID, what = pick(s, nil, new(""), new("nobody")), "wrong member"
	case 3:
		req.Topics[0].Partitions[0].Partition, what = 99, "unknown partition"
	case 4:
		req.Topics[0].TopicID, what = [16]byte{1, 2, 3}, "unknown topic"
	}
	s.sendAcknowledge(m, req, what)
}

func (s *sequence) acknowledgeOf(m *shareMember, partition int32, acks []ackBatch) *kmsg.ShareAcknowledgeRequest {
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &s.queue.group, MemberID: &m.id, ShareSessionEpoch: m.session,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.ledger.id,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
				{Partition: partition, AcknowledgementBatches: acks}}}}}
	s.version(req)
	return req
}

func (s *sequence) sendAcknowledge(m *shareMember, req *kmsg.ShareAcknowledgeRequest, what string) {
	if response, ok := s.sendAs(m, req, what).(*kmsg.ShareAcknowledgeResponse); ok && response.ErrorCode == 0 {
		s.advanceSession(m, req.ShareSessionEpoch)
	}
}

// keepReleasing takes records towards the delivery limit.
func (s *sequence) keepReleasing() {
	m := pick(s, s.queue.members...)
	for range 2 + s.IntN(8) {
		s.sendFetch(m, s.fetchOf(m, 0), "")
		s.sendAcknowledge(m, s.acknowledgeOf(m, 0, s.takeHeld(m, 0, 0, len(m.held[0]), delivery.Release)), "")
	}
}

// drainTransactions compares which records of transactions are delivered. It ends a sequence, because the brokers'
// states differ afterwards: only Kafka delivers markers.
func (s *sequence) drainTransactions() {
	for range 8 {
		pick(s, s.produceInTransaction, s.endTransaction)()
	}
	for p := range int32(ledgerPartitions) {
		req := &kmsg.ShareFetchRequest{Version: 1, GroupID: &s.queue.group, MemberID: new(fmt.Sprint("last", p)),
			MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 2000, BatchSize: 500,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.ledger.id,
				Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: p}}}}}
		s.primeKafka(0)
		kafka := drain(&s.admin.kafka, *req)
		s.ids.Substitute(req)
		if here := drain(&s.admin.here, *req); here != kafka {
			panic(broken{finding{api: "ShareFetch", name: "ShareFetch of transactions", request: s.asked,
				left: []compare.Difference{{Field: "offsets", Kafka: kafka, Here: here}}}})
		}
	}
}

// drain acquires all that it can in a new session, and prints the offsets of the transactional batches.
func drain(l *link, req kmsg.ShareFetchRequest) string {
	var offsets []int64
	for empty := 0; empty < 2; req.ShareSessionEpoch++ { // Kafka responds without records after aborted ones
		empty++
		for _, t := range must(l.try(&req)).(*kmsg.ShareFetchResponse).Topics {
			p := t.Partitions[0]
			for data := record.Whole(p.Records); len(data) > 0; {
				b, rest, err := record.Split(data)
				data = must(rest, err)
				for _, r := range p.AcquiredRecords {
					empty = 0
					if b.Transactional() && !b.Control() && r.FirstOffset <= b.LastOffset() &&
						b.LastOffset() <= r.LastOffset {
						offsets = append(offsets, b.LastOffset())
					}
				}
			}
		}
	}
	return fmt.Sprint(offsets)
}
