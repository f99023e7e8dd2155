package kafkaops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// Copies of records are sent batch by batch: a client's producer may go on behind a record that has failed.

// ackTimeout is how long a leader may wait for its replicas.
const ackTimeout = 10 * time.Second

// AddCopy adds the key, value and headers of r to a batch.
func AddCopy(b *record.Builder, r *kgo.Record, timestamp time.Time) {
	var headers []record.Header
	for _, h := range r.Headers {
		headers = append(headers, record.Header{Key: h.Key, Value: h.Value})
	}
	b.Add(timestamp.UnixMilli(), r.Key, r.Value, headers...)
}

// Append sends a batch to the leader of a partition with acks=all, and returns the offset of its first record.
func Append(ctx context.Context, leader kmsg.Requestor, to PartitionInfo, batch record.Batch) (int64, error) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(ackTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: to.Topic, TopicID: to.TopicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.Partition, Records: batch}}}}

	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return Unknown, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return Unknown, errors.New("the leader's response lacks the partition")
	}
	p := resp.Topics[0].Partitions[0]
	if err = kerr.ErrorForCode(p.ErrorCode); err != nil && p.ErrorMessage != nil && *p.ErrorMessage != "" {
		err = fmt.Errorf("%w (%w)", err, WithMessage(err, *p.ErrorMessage))
	}
	return p.BaseOffset, err
}

// SendFitting calls send with records, and with their halves in order while the topic refuses them as too large. It
// stops at any other error, and then also returns the first record that is not known to be written.
func SendFitting[R any](records []R, send func([]R) error) (failed R, err error) {
	err = send(records)
	isTooLarge := errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
	half := len(records) / 2
	if !isTooLarge || half == 0 {
		return records[0], err
	}
	if failed, err = SendFitting(records[:half], send); err != nil {
		return failed, err
	}
	return SendFitting(records[half:], send)
}
