//go:build e2e

package differential

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testwait"
)

// A producer is an idempotent one, with the next sequence number for each partition that it wrote
// to.
type producer struct {
	id    int64
	epoch int16
	next  map[string]int32
}

// A session is an incremental fetch.
type session struct{ id, epoch int32 }

// partition is mostly one that the topic has.
func (s *sequence) partition(t *topic) int32 {
	if s.chance(25) {
		return pick(s, -1, int32(t.partitions), 99)
	}
	return int32(s.IntN(max(t.partitions, 1)))
}

func (s *sequence) initProducer() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = 1000
	answer, ok := s.ask(req, "").(*kmsg.InitProducerIDResponse)
	if ok && answer.ErrorCode == 0 {
		s.producers = append(s.producers, &producer{answer.ProducerID, answer.ProducerEpoch, map[string]int32{}})
	}
}

func (s *sequence) produce() {
	req := kmsg.NewPtrProduceRequest()
	req.Acks = pick[int16](s, -1, -1, -1, 1, 1, 0)
	if s.chance(40) {
		req.Acks = pick[int16](s, -2, 2, 7)
	}
	req.TimeoutMillis = 10000
	var words []string
	for _, t := range s.some(2) {
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition = s.partition(t)
		var what string
		part.Records, what = s.records(t, part.Partition)
		words = append(words, what)
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic = t.name
		topic.TopicID = t.id
		topic.Partitions = append(topic.Partitions, part)
		req.Topics = append(req.Topics, topic)
	}
	s.ask(req, strings.Join(words, ", "))
	if req.Acks == 0 {
		s.catchUp()
	}
}

// catchUp waits until Varve shows what it took without an acknowledgement: it does when the records
// are on disk, Kafka at once.
func (s *sequence) catchUp() {
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(1)
	req.ReplicaID = -1
	for _, t := range s.topics {
		topic := kmsg.ListOffsetsRequestTopic{Topic: t.name}
		for p := range t.partitions {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(p),
				Timestamp: -1})
		}
		req.Topics = append(req.Topics, topic)
	}
	end := func(r kmsg.Response) (sum int64) {
		for _, t := range r.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				sum += p.Offset
			}
		}
		return sum
	}
	want := end(must(s.admin.kafka.try(req)))
	testwait.Poll(5*time.Second, time.Millisecond,
		func() bool { return end(must(s.admin.here.try(req))) >= want })
}

// records makes a batch, of an idempotent producer when there is one and chance wants it.
func (s *sequence) records(t *topic, partition int32) ([]byte, string) {
	if len(s.producers) == 0 || s.chance(3) {
		return s.batch(nil, 0)
	}

	p := s.producers[s.IntN(len(s.producers))]
	key := t.name + string(rune('0'+partition))
	sequence := p.next[key]
	what := ""
	switch s.IntN(12) {
	case 0:
		sequence = max(sequence-1, 0)
		what = " old sequence"
	case 1:
		sequence += 2
		what = " gap"
	case 2:
		sequence = 0
		what = " first sequence"
	}

	epoch := p.epoch
	if s.chance(12) {
		epoch = pick(s, p.epoch+1, p.epoch-1, 100)
		what += " other epoch"
	}

	b, kind := s.batch(&producer{id: p.id, epoch: epoch}, sequence)
	if len(b) >= batchRecords {
		p.next[key] = sequence + int32(b[batchLastDelta+3]) + 1
	}
	return b, kind + what
}

func (s *sequence) fetch() {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = int32(s.IntN(3) * 5)
	req.MinBytes = int32(s.IntN(2))
	req.MaxBytes = pick[int32](s, 1<<20, 1<<20, 1, 200)
	req.IsolationLevel = int8(s.IntN(2))
	req.SessionEpoch = -1

	held := -1 // the index of the session that goes on; -1: none does
	if s.chance(3) {
		req.SessionEpoch = 0
		if len(s.sessions) > 0 && s.chance(2) {
			held = s.IntN(len(s.sessions))
			req.SessionID = s.sessions[held].id
			req.SessionEpoch = s.sessions[held].epoch
		}
	}

	for _, t := range s.some(2) {
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic = t.name
		topic.TopicID = t.id
		first := s.partition(t)
		for i := range 1 + s.IntN(2) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition = first + int32(i)
			p.FetchOffset = int64(s.IntN(6))
			p.PartitionMaxBytes = pick[int32](s, 1<<20, 1<<20, 1<<20, 100, 0)
			p.CurrentLeaderEpoch = pick[int32](s, -1, -1, 0)
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = append(req.Topics, topic)
	}

	if t := s.topic(); held >= 0 && s.chance(4) && !slices.ContainsFunc(req.Topics,
		func(asked kmsg.FetchRequestTopic) bool { return asked.TopicID == t.id }) {
		req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: t.name, TopicID: t.id,
			Partitions: []int32{0}})
	}

	what := ""
	if held >= 0 && req.MaxBytes < 1<<20 {
		what = "small session"
	}
	answer, ok := s.ask(req, what).(*kmsg.FetchResponse)
	switch {
	case !ok || answer.ErrorCode != 0:
	case req.Version < 7:
	case held >= 0:
		s.sessions[held].epoch++
	case answer.SessionID != 0:
		s.sessions = append(s.sessions, session{answer.SessionID, 1})
	}
}

func (s *sequence) listOffsets() {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.IsolationLevel = int8(s.IntN(2))
	req.TimeoutMillis = 5000
	what := ""
	for _, t := range s.some(2) {
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = t.name
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = s.partition(t)
		p.Timestamp = pick(s, -1, -1, -2, -3, -4, written-int64(s.IntN(1000)), 0, began+1000000)
		p.CurrentLeaderEpoch = pick[int32](s, -1, -1, 0)
		if p.Timestamp == -3 {
			what = "max timestamp"
		}
		topic.Partitions = append(topic.Partitions, p)
		req.Topics = append(req.Topics, topic)
	}
	s.ask(req, what)
}

func (s *sequence) deleteRecords() {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = 5000
	t := s.topic()
	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic = t.name
	p := kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Partition = s.partition(t)
	p.Offset = int64(s.IntN(6) - 1)
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	s.ask(req, "")
}

func (s *sequence) offsetForLeaderEpoch() {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = pick[int32](s, -1, -1, -2)
	t := s.topic()
	topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
	topic.Topic = t.name
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.Partition = s.partition(t)
	p.LeaderEpoch = pick[int32](s, 0, 0, 1, -1)
	p.CurrentLeaderEpoch = pick[int32](s, -1, 0)
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	s.ask(req, "")
}

func (s *sequence) describeProducers() {
	t := s.topic()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: t.name,
		Partitions: []int32{s.partition(t)}})
	s.ask(req, "")
}
