package movein

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/metadata"
)

const (
	// fetchBytes is how much one fetch asks for. A larger batch comes all the same.
	fetchBytes = 8 << 20
	// fetchWaitMs is how long a broker may take to find records, as in its tier.
	fetchWaitMs = 5_000
	// magicAt is the position of the format's version in a batch, and in the messages of before.
	magicAt = 16
)

// A leader is the broker that leads a partition in Kafka. Each request names its epoch. So it fails
// after an election, which may have truncated the log.
type leader struct {
	broker  int32
	epoch   int32
	topicID [16]byte
}

// errNothing says that a fetch has brought no batch. Kafka answers so when a client is over its
// quota, and when its tier is slow.
var errNothing = errors.New("the leader in Kafka sends no records")

// fetch returns whole batches of p, at least one, from the one on that has offset or comes next.
// They lie below the last stable offset. Markers and aborted batches are among them.
func (s source) fetch(ctx context.Context, topic string, p *partition, offset int64) ([]byte, error) {
	for began := time.Now(); ; {
		batches, err := s.fetchOnce(ctx, topic, p, offset)
		if !errors.Is(err, errNothing) {
			return batches, err
		}
		if time.Since(began) > patience {
			return nil, fmt.Errorf("%w from offset %d on, although its log goes on to %d", err, offset, p.stable)
		}
		if err := sleep(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// fetchOnce is one request of fetch.
func (s source) fetchOnce(ctx context.Context, topic string, p *partition, offset int64) ([]byte, error) {
	one := kmsg.NewFetchRequestTopicPartition()
	one.Partition = p.number
	one.CurrentLeaderEpoch = p.leader.epoch
	one.FetchOffset = offset
	one.PartitionMaxBytes = fetchBytes
	asked := kmsg.NewFetchRequestTopic()
	asked.Topic = topic
	asked.TopicID = p.leader.topicID
	asked.Partitions = append(asked.Partitions, one)

	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = fetchWaitMs
	req.MinBytes = 1
	req.MaxBytes = fetchBytes
	req.IsolationLevel = readCommitted
	req.Topics = append(req.Topics, asked)

	resp, err := req.RequestWith(ctx, s.client.Broker(int(p.leader.broker)))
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

// wholeBatches returns the batches that a fetch has brought, without the last one if Kafka has cut
// that short.
func wholeBatches(fetched []byte) ([]byte, error) {
	rest := fetched
	for len(rest) > magicAt {
		if rest[magicAt] < record.Magic2 {
			return nil, lasting{fmt.Errorf("offset %d is in the format of Kafka 0.10, which Varve does not read: "+
				"copy this topic with MirrorMaker 2", record.Batch(rest).BaseOffset())}
		}
		_, next, err := record.Split(rest)
		if err != nil {
			break
		}
		rest = next
	}

	if len(rest) == len(fetched) {
		return nil, errNothing
	}
	return fetched[:len(fetched)-len(rest)], nil
}

// stillHas reports whether the log of p has the history that a copied segment has. Two logs that
// have the same leader epoch at an offset are the same up to there (KIP-320).
func (s source) stillHas(ctx context.Context, topic string, p *partition, row *metadata.RemoteSegment) (bool, error) {
	one := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	one.Partition = p.number
	one.CurrentLeaderEpoch = p.leader.epoch
	one.LeaderEpoch = row.LeaderEpoch
	asked := kmsg.NewOffsetForLeaderEpochRequestTopic()
	asked.Topic = topic
	asked.Partitions = append(asked.Partitions, one)
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	req.Topics = append(req.Topics, asked)

	resp, err := req.RequestWith(ctx, s.client.Broker(int(p.leader.broker)))
	if err != nil {
		return false, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return false, kerr.LeaderNotAvailable
	}

	answer := resp.Topics[0].Partitions[0]
	same := answer.LeaderEpoch == row.LeaderEpoch && answer.EndOffset >= row.EndOffset
	return same, kerr.ErrorForCode(answer.ErrorCode)
}
