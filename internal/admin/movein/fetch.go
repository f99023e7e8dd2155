package movein

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkasource"
)

const (
	// fetchBytes is how much one fetch asks for. A larger batch comes all the same.
	fetchBytes = 8 << 20
	// fetchWaitMs is how long a broker may take to find records, as in its tier.
	fetchWaitMs = 5_000
)

// errNothing says that a fetch has brought no batch. Kafka answers so when a client is over its
// quota, and when its tier is slow.
var errNothing = errors.New("the leader in Kafka sends no records")

// fetch returns whole batches of p, at least one, from the one on that has offset or comes next.
// They lie below the last stable offset. Markers and aborted batches are among them.
func (m *Move) fetch(ctx context.Context, topic string, p *partition, offset int64) ([]byte, error) {
	for began := time.Now(); ; {
		batches, err := m.fetchOnce(ctx, topic, p, offset)
		if !errors.Is(err, errNothing) {
			return batches, err
		}
		if time.Since(began) > patience {
			return nil, fmt.Errorf("%w from offset %d on, although its log goes on to %d", err, offset, p.Stable)
		}
		if err := sleep(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// fetchOnce is one request of fetch.
func (m *Move) fetchOnce(ctx context.Context, topic string, p *partition, offset int64) ([]byte, error) {
	one := kmsg.NewFetchRequestTopicPartition()
	one.Partition = p.Number
	one.CurrentLeaderEpoch = p.Epoch
	one.FetchOffset = offset
	one.PartitionMaxBytes = fetchBytes
	asked := kmsg.NewFetchRequestTopic()
	asked.Topic = topic
	asked.TopicID = p.Topic.ID
	asked.Partitions = append(asked.Partitions, one)

	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = fetchWaitMs
	req.MinBytes = 1
	req.MaxBytes = fetchBytes
	req.IsolationLevel = 1 // read_committed
	req.Topics = append(req.Topics, asked)

	resp, err := req.RequestWith(ctx, m.source.Broker(int(p.Leader)))
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errNothing
	}

	answer := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		return nil, err
	}
	return wholeBatches(answer.RecordBatches)
}

// wholeBatches is kafkasource.WholeBatches, with errors that say whether to try again.
func wholeBatches(fetched []byte) ([]byte, error) {
	whole, err := kafkasource.WholeBatches(fetched)
	if err != nil {
		return nil, lasting{err}
	} else if len(whole) == 0 {
		return nil, errNothing
	}
	return whole, nil
}

// stillHas reports whether the log of p has the history of its last copied segment.
func (m *Move) stillHas(ctx context.Context, p *partition) (bool, error) {
	same := kafkasource.StillHas(ctx, m.source.Broker(int(p.Leader)), map[*kafkasource.Partition]kafkasource.Position{
		p.Partition: {End: p.last.EndOffset, Epoch: p.last.LeaderEpoch}})
	return same[p.Partition], p.Err
}
