package txn

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/protocol"
	"varve/metadata"
)

// routeTimeout bounds one question of a leader to a coordinator, however long its client would
// wait: the connection of the client stands still meanwhile.
const routeTimeout = 5 * time.Second

// Join asks the coordinator of a transactional id, which may be another broker, whether a
// transaction may write to partitions. implied says that the client names no partitions itself
// (Produce from version 12 on); then they become a part of the transaction. A producer that was
// replaced hears INVALID_PRODUCER_EPOCH from leaders and groups, as in Kafka's
// AddPartitionsToTxnManager.
func (c *Coordinator) Join(ctx context.Context, id string, p metadata.Producer, partitions []metadata.TopicPartition,
	implied bool) error {
	return c.join(ctx, id, p, Parts{Partitions: partitions}, implied)
}

// JoinOffsets is Join for offsets of a group (TxnOffsetCommit, implied from version 5 on).
func (c *Coordinator) JoinOffsets(ctx context.Context, id string, p metadata.Producer, group string,
	implied bool) error {
	return c.join(ctx, id, p, OffsetsOf(group), implied)
}

func (c *Coordinator) join(ctx context.Context, id string, p metadata.Producer, parts Parts, implied bool) error {
	// No request to a peer can carry such an id, and the attempt would end a connection that other producers share.
	if len(id) > protocol.MaxString {
		return kerr.InvalidProducerIDMapping
	}

	err := c.route(ctx, id, p, parts, implied)
	if errors.Is(err, kerr.ProducerFenced) {
		return kerr.InvalidProducerEpoch
	}
	return err
}

// route asks the broker that owns the shard of the transactional id.
func (c *Coordinator) route(ctx context.Context, id string, p metadata.Producer, parts Parts, implied bool) error {
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()

	image := c.cfg.Image()
	owner := metadata.NoBroker
	if shard := int(coordinator.ShardOf(id)); shard < len(image.GroupShards) {
		owner = image.GroupShards[shard].Owner
	}

	if owner == c.cfg.Self {
		ask := c.Verify
		if implied {
			ask = c.Imply
		}
		// A nil *kerr.Error must not become an error that is not nil.
		if err := ask(ctx, id, p, parts); err != nil {
			return err
		}
		return nil
	}

	if owner == metadata.NoBroker {
		return kerr.CoordinatorNotAvailable
	}
	return c.joinAt(ctx, owner, joinRequest(image, id, p, parts, implied))
}

// joinAt asks another broker.
func (c *Coordinator) joinAt(ctx context.Context, owner metadata.BrokerID,
	req *kmsg.AddPartitionsToTxnRequest) error {
	answer, err := c.cfg.Peers.Ask(ctx, owner, req)
	if err != nil {
		return errors.Join(kerr.CoordinatorNotAvailable, err)
	}

	resp := answer.(*kmsg.AddPartitionsToTxnResponse)
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	for _, t := range resp.Transactions {
		for _, topic := range t.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode != 0 {
					return kerr.ErrorForCode(p.ErrorCode)
				}
			}
		}
	}
	return nil
}

func joinRequest(image *metadata.Image, id string, p metadata.Producer, parts Parts,
	implied bool) *kmsg.AddPartitionsToTxnRequest {
	t := kmsg.NewAddPartitionsToTxnRequestTransaction()
	t.TransactionalID = id
	t.ProducerID = p.ID
	t.ProducerEpoch = p.Epoch
	t.VerifyOnly = !implied

	for _, topic := range markerTopics(image, parts.Partitions) {
		rt := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		rt.Topic = topic.Topic
		rt.Partitions = topic.Partitions
		rt.UnknownTags = topic.UnknownTags
		t.Topics = append(t.Topics, rt)
	}

	if len(parts.Offsets) > 0 {
		offsets := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		offsets.Topic = OffsetsTopic
		offsets.Partitions = parts.Offsets
		t.Topics = append(t.Topics, offsets)
	}

	// Kafka keeps the versions from 4 on for brokers.
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.SetVersion(5)
	req.Transactions = append(req.Transactions, t)
	return req
}
