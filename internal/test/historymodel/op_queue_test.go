package historymodel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queueGroup is the share group. It reads committed records.
const queueGroup = "queue"

// A queue is what the share group has yet to finish in a partition. It is immutable.
type queue struct {
	next     int64 // all records from here on
	released []int64
}

func (q *queue) owes(offset int64) bool {
	return offset >= q.next || slices.Contains(q.released, offset)
}

// below returns what is left of q, which may be nil, when the offsets from end on get other records.
func (q *queue) below(end int64) *queue {
	if q == nil {
		return nil
	}
	return &queue{min(q.next, end), q.released}
}

// The types of acknowledgements.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
)

var verdicts = map[string]int8{"accept": ackAccept, "release": ackRelease, "reject": ackReject}

// dequeue TOPIC EVEN ODD: the share group takes all records, and accepts, releases or rejects those at even
// and at odd offsets. Without state it begins at the log start.
var _ = register(operation{name: "dequeue", weight: 8,
	draw: func(d drawer) []string {
		return []string{d.topic(live), d.oneOf("accept", "release"), d.oneOf("accept", "release", "reject")}
	},
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		if t.partitions[0].queue == nil {
			w.resetQueue(t, func(p *partition) int64 { return p.minStart })
		}
		w.dequeue(t, [2]int8{verdicts[args[1]], verdicts[args[2]]})
	}})

// seek-queue TOPIC BACK has the share group begin anew, BACK offsets before the end.
var _ = register(operation{name: "seek-queue", weight: 3,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("0", "2", "99")} },
	run: func(w *world, args []string) {
		w.resetQueue(w.topic(args[0], live), func(p *partition) int64 {
			return max(p.minStart, p.stable()-int64(number(args[1])))
		})
	}})

func (w *world) resetQueue(t *topic, start func(*partition) int64) {
	for i, p := range t.partitions {
		_, err := coordinate(w.cluster, ofGroup, queueGroup, 0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: queueGroup,
			Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: t.name,
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
					{Partition: int32(i), StartOffset: start(p)}}}}},
			func(r *kmsg.AlterShareGroupOffsetsResponse) int16 {
				if r.ErrorCode != 0 {
					return r.ErrorCode
				}
				return r.Topics[0].Partitions[0].ErrorCode
			})
		if err != nil {
			failf("a share group cannot be reset: %v", err)
		}
		p.queue = &queue{next: start(p)}
	}
	w.configureQueue()
	w.work("share-state") // a new image wakes this job, which tells leaders of the reset
}

// configureQueue asks each broker, so that each has the newest image when it returns.
func (w *world) configureQueue() {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: queueGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.isolation.level", Value: new("read_committed")},
			{Name: "share.delivery.count.limit", Value: new("10")}}}}}
	for _, n := range w.running() {
		must(w.retry("the settings of a share group", func() error {
			resp, err := ask[*kmsg.IncrementalAlterConfigsResponse](w.cluster, n.id, 1, req)
			must(err)
			return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
		}))
	}
}

// drainQueues checks the share group in all topics in which it has state.
func (w *world) drainQueues() {
	for _, t := range w.model.in(live) {
		if t.partitions[0].queue != nil {
			w.dequeue(t, [2]int8{ackAccept, ackAccept})
		}
	}
}

// dequeue writes a record first: what is delivered wrongly comes before that one, so nothing has to be waited out.
func (w *world) dequeue(t *topic, verdict [2]int8) {
	w.writeKeys(&w.idempotent, t, filler)
	for i := range t.partitions {
		w.checkPartition(t, i)
		var s *shareSession
		w.await("the records of a queue", func() (err error) {
			if s == nil {
				w.values++
				s = &shareSession{cluster: w.cluster, leader: w.leader(t.name, i), topic: t, partition: int32(i),
					member: fmt.Sprintf("%021dA", w.values), acquired: map[int64]int16{}}
			}
			if err = s.finishAll(verdict); err != nil && !errors.Is(err, errSkipped) {
				_ = s.close(nil) // the session may be gone
				s = nil
			}
			return err
		})
	}
}

var errSkipped = errors.New("a record is not delivered")

// A shareSession reads one partition. Leaders do not ask whether its member has joined the group.
type shareSession struct {
	*cluster
	leader, partition, epoch int32
	topic                    *topic
	member                   string
	acquired                 map[int64]int16 // delivery counts
}

// finishAll fetches. Once it has all that the model owes, it acknowledges that, and tells the model.
func (s *shareSession) finishAll(verdict [2]int8) error {
	p := s.topic.partitions[s.partition]
	where := fmt.Sprintf("%s-%d", s.topic.label, s.partition)
	log, err := s.read(s.leader, s.topic.name, int(s.partition))
	if err = cmp.Or(err, s.fetch()); err != nil {
		return err
	}

	after, acks := &queue{next: p.queue.next}, map[int64]int8{}
	for offset := range s.acquired {
		acks[offset] = ackGap
	}
	var repeated []record
	for _, r := range log.records {
		switch count := s.acquired[r.offset]; {
		case count == 0 && p.queue.owes(r.offset) && r.offset >= p.optional:
			return fmt.Errorf("%s: %w: %v. The member has %v", where, errSkipped, r, s.acquired)
		case count == 0:
			continue
		case !p.queue.owes(r.offset):
			repeated = append(repeated, r)
		case count > 2: // far from the delivery limit
			acks[r.offset] = ackAccept
		default:
			acks[r.offset] = verdict[r.offset%2]
		}
		if after.next = max(after.next, r.offset+1); acks[r.offset] == ackRelease {
			after.released = append(after.released, r.offset)
		}
	}

	if err := s.close(acks); err != nil {
		return err
	}
	if len(repeated) > 0 {
		fail(where, fmt.Errorf("finished records are delivered again: %v", repeated))
	}
	if len(acks) > 0 {
		p.queue = after
	}
	return nil
}

func (s *shareSession) fetch() error {
	resp, err := ask[*kmsg.ShareFetchResponse](s.cluster, s.leader, 1, &kmsg.ShareFetchRequest{
		GroupID: new(queueGroup), MemberID: &s.member, ShareSessionEpoch: s.epoch, MaxWaitMillis: 20, MinBytes: 1,
		MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500, Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: s.topic.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: s.partition}}}}})
	if err != nil {
		return err
	}
	s.epoch++
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		code = cmp.Or(code, t.Partitions[0].ErrorCode)
		for _, r := range t.Partitions[0].AcquiredRecords {
			for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
				s.acquired[offset] = r.DeliveryCount
			}
		}
	}
	return kerr.ErrorForCode(code)
}

// close ends the session with these acknowledgements.
func (s *shareSession) close(acks map[int64]int8) error {
	req := &kmsg.ShareAcknowledgeRequest{GroupID: new(queueGroup), MemberID: &s.member, ShareSessionEpoch: -1}
	part := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: s.partition}
	for _, offset := range slices.Sorted(maps.Keys(acks)) {
		part.AcknowledgementBatches = append(part.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: offset, LastOffset: offset,
				AcknowledgeTypes: []int8{acks[offset]}})
	}
	if len(acks) > 0 {
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic.id,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{part}}}
	}
	resp, err := ask[*kmsg.ShareAcknowledgeResponse](s.cluster, s.leader, 1, req)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		code = cmp.Or(code, t.Partitions[0].ErrorCode)
	}
	return kerr.ErrorForCode(code)
}
