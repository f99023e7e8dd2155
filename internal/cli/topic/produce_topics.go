package topic

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The sizes of batches: the client's least, its default, and the most that is worth collecting.
	minBatchBytes     = 512
	defaultBatchBytes = 1_000_012
	maxBatchBytes     = 8 << 20
	// maxRequestBytes is the default of socket.request.max.bytes.
	maxRequestBytes = 100 << 20

	lookUpTimeout = 5 * time.Second
)

// A producedTopic is what varve topic produce knows of a topic. What is zero is unknown: the topic may not exist yet,
// and a producer needs no permission to read its settings.
type producedTopic struct {
	partitions  int32
	maxBytes    int32
	isCompacted bool
}

func (t producedTopic) lacks(partition int32) bool {
	return t.partitions > 0 && (partition < 0 || partition >= t.partitions)
}

// producedTopics looks up each topic of the input once. It is safe for concurrent use.
type producedTopics struct {
	client   *kgo.Client
	maxBytes int32 // of the flag; 0: not given

	known sync.Map // of producedTopic, by name
}

// batchLimit returns the size of the largest batch for a topic that find has seen.
func (p *producedTopics) batchLimit(name string) int32 {
	if p.maxBytes != 0 {
		return p.maxBytes
	}
	if topic, _ := p.load(name); topic.maxBytes > 0 {
		return min(max(topic.maxBytes, minBatchBytes), maxBatchBytes)
	}
	return defaultBatchBytes
}

func (p *producedTopics) load(name string) (topic producedTopic, ok bool) {
	value, _ := p.known.Load(name)
	topic, ok = value.(producedTopic)
	return topic, ok
}

func (p *producedTopics) find(ctx context.Context, name string) producedTopic {
	if topic, ok := p.load(name); ok {
		return topic
	}

	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	partitions, mayDescribe := p.lookUp(ctx, name)
	topic := producedTopic{partitions: partitions}
	if !mayDescribe { // brokers would log a denial
		p.known.Store(name, topic)
		return topic
	}

	// After an error, the broker's response to the first record tells what matters.
	described, _ := kadm.NewClient(p.client).DescribeTopicConfigs(ctx, name)
	own, _ := described.On(name, nil)
	for _, setting := range own.Configs {
		switch setting.Key {
		case "max.message.bytes":
			limit, _ := strconv.ParseInt(setting.MaybeValue(), 10, 32)
			topic.maxBytes = int32(limit)
		case "cleanup.policy":
			topic.isCompacted = strings.Contains(setting.MaybeValue(), "compact")
		}
	}

	p.known.Store(name, topic)
	return topic
}

// recount returns a topic that find has seen, with the partitions that it has now.
func (p *producedTopics) recount(ctx context.Context, name string) producedTopic {
	ctx, cancel := context.WithTimeout(ctx, lookUpTimeout)
	defer cancel()
	topic, _ := p.load(name)
	topic.partitions, _ = p.lookUp(ctx, name)
	p.known.Store(name, topic)
	return topic
}

// lookUp asks a broker, and not the client's cache, for the number of partitions, and whether the user may read the
// settings. It returns zero values for any failure.
func (p *producedTopics) lookUp(ctx context.Context, name string) (partitions int32, mayDescribe bool) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil || len(resp.Topics) == 0 {
		return 0, false
	}

	// Before Kafka 2.3 the operations are unknown, and negative.
	allowed := resp.Topics[0].AuthorizedOperations
	return int32(len(resp.Topics[0].Partitions)), allowed < 0 || allowed&(1<<kmsg.ACLOperationDescribeConfigs) != 0
}
