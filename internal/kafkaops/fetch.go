package kafkaops

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A PartitionName names a partition of a topic.
type PartitionName struct {
	Topic     string
	Partition int32
}

// A FetchPlace is where to fetch records.
type FetchPlace struct {
	Topic     string
	ID        kadm.TopicID
	Partition int32
	Leader    int32
	Offset    int64
	MaxBytes  int32 // the first batch comes whole, even if it has more
}

// fetchMaxWait is how long a broker may wait for records before it answers without any.
const fetchMaxWait = time.Second

// FetchOnce sends one request for the records of a partition. With committed, the answer ends where
// the first open transaction begins.
func FetchOnce(ctx context.Context, client *kgo.Client, at FetchPlace,
	committed bool) (*kmsg.FetchResponseTopicPartition, error) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = at.Partition
	partition.FetchOffset = at.Offset
	partition.PartitionMaxBytes = at.MaxBytes

	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = at.Topic
	topic.TopicID = at.ID
	topic.Partitions = append(topic.Partitions, partition)

	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis = int32(fetchMaxWait.Milliseconds())
	request.MinBytes = 1
	request.MaxBytes = partition.PartitionMaxBytes
	request.SessionEpoch = -1 // a request for itself
	request.Topics = append(request.Topics, topic)
	if committed {
		request.IsolationLevel = 1
	}

	answer, err := client.Broker(int(at.Leader)).Request(ctx, request)
	if err != nil {
		return nil, err
	}
	response := answer.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return nil, err
	}
	if len(response.Topics) == 0 || len(response.Topics[0].Partitions) == 0 {
		return nil, errors.New("the broker has not answered for the partition")
	}
	return &response.Topics[0].Partitions[0], nil
}
