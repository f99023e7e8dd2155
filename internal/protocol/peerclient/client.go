// Package peerclient lets a broker write to a partition that any broker leads. It uses the inter-broker
// connections, and so their TLS and SASL settings.
package peerclient

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/protocol"
	"varve/metadata"
)

// timeout is how long the other broker may wait. The response may take as long again.
const timeout = 5 * time.Second

// A Client neither buffers nor retries. It is safe for concurrent use.
type Client struct {
	Self  metadata.BrokerID
	Image func() *metadata.Image
	// Ask sends a request to a broker, which may be Self.
	Ask func(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error)
}

// Marked returns true if req claims to come from a Client. Only CLUSTER_ACTION proves that.
func Marked(req *kmsg.ProduceRequest) bool { return protocol.FromBroker.In(&req.UnknownTags) }

// Produce appends batch with acks=all, and may change its header. A refusal wraps the *kerr.Error. After an
// error the batch may be in the log all the same.
func (c *Client) Produce(ctx context.Context, tp metadata.TopicPartition, batch record.Batch) error {
	p := c.Image().Partition(tp)
	if p == nil {
		return kerr.UnknownTopicOrPartition
	}
	if p.Leader == metadata.NoBroker {
		return kerr.LeaderNotAvailable
	}

	req := &kmsg.ProduceRequest{Version: 13, Acks: -1, TimeoutMillis: int32(timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{TopicID: tp.TopicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: batch}}}}}
	protocol.FromBroker.Set(&req.UnknownTags, nil)
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	resp, err := c.Ask(ctx, p.Leader, req)
	if err != nil {
		return err
	}
	topics := resp.(*kmsg.ProduceResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return fmt.Errorf("the response of broker %d lacks the partition", p.Leader)
	}
	return errorOf(topics[0].Partitions[0].ErrorCode, topics[0].Partitions[0].ErrorMessage)
}

// CreateTopic creates a topic with the default replication factor, unless it exists. partitions -1: the default.
func (c *Client) CreateTopic(ctx context.Context, name string, partitions int32, configs map[string]string) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: -1}
	for name, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp, err := c.Ask(ctx, c.Self, &kmsg.CreateTopicsRequest{Version: 7,
		TimeoutMillis: int32(timeout.Milliseconds()), Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	if err != nil {
		return err
	}
	created := resp.(*kmsg.CreateTopicsResponse).Topics[0]
	if err := errorOf(created.ErrorCode, created.ErrorMessage); !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	return nil
}

func errorOf(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%s: %w", *message, err)
	}
	return err
}
