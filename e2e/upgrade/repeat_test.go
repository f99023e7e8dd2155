//go:build e2e

package upgrade

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// A sentBatch is a batch of an idempotent producer, and where it was acknowledged: a producer that
// had no answer sends it again.
type sentBatch struct {
	topic     string
	partition int32
	bytes     []byte
	offset    int64
}

// sentRecords is how many records a sentBatch has.
const sentRecords = 2

// sendBatch writes the first batch of a new idempotent producer. Its id must be one that nobody
// ever had, else the records of two producers would pass for repetitions of each other.
func (c *cluster) sendBatch(topic string, p int32) {
	c.t.Helper()
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(c.t.Context(), c.client)
	c.must(err)
	c.must(kerr.ErrorForCode(resp.ErrorCode))
	if c.seen[resp.ProducerID] {
		c.t.Fatalf("producer id %d was given away before", resp.ProducerID)
	}
	c.seen[resp.ProducerID] = true
	b := record.NewBuilder()
	b.ProducerID = resp.ProducerID
	b.ProducerEpoch = 0
	b.BaseSequence = 0
	now := time.Now().UnixMilli() // a producer whose last record is older than a day is forgotten
	b.Add(now, []byte("repeated"), []byte("once")).Add(now, []byte("sent again"), []byte("only"))
	sent := sentBatch{topic: topic, partition: p, bytes: b.Build()}
	if sent.offset, err = c.produce(sent); err != nil {
		c.t.Fatalf("%s-%d: %v", topic, p, err)
	}
	c.sent = append(c.sent, sent)
}

// repeatBatches sends every batch again: each must be known, and answered with the offset that it
// has.
func (c *cluster) repeatBatches(when string) {
	c.t.Helper()
	for _, s := range c.sent {
		if offset, err := c.produce(s); err != nil || offset != s.offset {
			c.t.Errorf("%s: %s-%d: a batch was acknowledged at offset %d, and when it is sent again at %d: %v", when,
				s.topic, s.partition, s.offset, offset, err)
		}
	}
}

// produce sends a batch to the partition's leader, and looks for another one as long as that does
// not lead.
func (c *cluster) produce(s sentBatch) (offset int64, err error) {
	for deadline := time.Now().Add(wait); ; {
		offset, err = c.produceOnce(s)
		if !kerr.IsRetriable(err) || time.Now().After(deadline) {
			return offset, err
		}
	}
}

func (c *cluster) produceOnce(s sentBatch) (int64, error) {
	topics, err := c.admin.ListTopics(c.t.Context(), s.topic)
	if err = errors.Join(err, topics.Error()); err != nil {
		return -1, err
	}

	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition = s.partition
	part.Records = s.bytes
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = s.topic
	topic.TopicID = topics[s.topic].ID
	topic.Partitions = append(topic.Partitions, part)
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = 30_000
	req.Topics = append(req.Topics, topic)

	leader := int(topics[s.topic].Partitions[s.partition].Leader)
	answer, err := c.client.Broker(leader).RetriableRequest(c.t.Context(), req)
	if err != nil {
		return -1, err
	}
	resp := answer.(*kmsg.ProduceResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, fmt.Errorf("an answer without the partition: %+v", resp)
	}
	return resp.Topics[0].Partitions[0].BaseOffset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
