package txn

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/metadata"
)

// carryOut asks Postgres for offsets, and the leaders one after the other. It need not be fast: it
// happens twice for an id whose coordinator has changed, and no client waits for it.
func (e probe) carryOut(c *Coordinator, s *coordinator.Shard[event], id string) {
	s.Go(func(ctx context.Context) {
		select {
		case c.probes <- struct{}{}:
			defer func() { <-c.probes }()
		case <-ctx.Done():
			return
		}
		waits, err := c.cfg.Store.AwaitsDecision(ctx, e.producer)
		result := probed{open: waits, known: err == nil}

		for _, tp := range e.participants {
			// One place where it is open is enough: the transaction is aborted as a whole.
			if result.open {
				break
			}
			open, known := c.askLeader(ctx, e.producer, tp)
			result.known = result.known && known
			result.open = open
		}
		s.Tell(id, result)
	})
}

// maxProbes bounds the probes at a time. After a change of coordinators thousands of ids may ask at
// the same moment, and a leader answers each with all producers of the partition.
const maxProbes = 4

// probeTimeout bounds the question to one leader. Without an answer the transaction counts as
// running, and the leaders are asked again later.
const probeTimeout = 5 * time.Second

// askLeader asks the leader of a partition whether the producer has a transaction open there. known
// is false if the leader did not say.
func (c *Coordinator) askLeader(ctx context.Context, producer metadata.Producer, tp metadata.TopicPartition) (open,
	known bool) {
	producers, known := c.openProducers(ctx, tp)
	return producers[producer], known
}

// openProducers asks the leader of a partition which producers have a transaction open there. Each
// is named with the epoch of that transaction: one of an earlier epoch than the producer's present
// one is decided, and only lacks its marker. known is false if the leader did not say.
func (c *Coordinator) openProducers(ctx context.Context, tp metadata.TopicPartition) (open map[metadata.Producer]bool,
	known bool) {
	image := c.cfg.Image()
	topic := image.Topics[tp.TopicID]
	partition := image.Partition(tp)
	if topic == nil || partition == nil {
		return nil, true // deleted, with all that was open
	}

	req := kmsg.NewPtrDescribeProducersRequest()
	t := kmsg.NewDescribeProducersRequestTopic()
	t.Topic = topic.Name
	identify(&t.UnknownTags, topic.ID)
	t.Partitions = []int32{tp.Partition}
	req.Topics = append(req.Topics, t)

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	answer, err := c.cfg.SlowPeers.Ask(ctx, partition.Leader, req)
	if err != nil {
		return nil, false
	}

	open = map[metadata.Producer]bool{}
	for _, t := range answer.(*kmsg.DescribeProducersResponse).Topics {
		for _, p := range t.Partitions {
			known = p.ErrorCode == 0
			for _, active := range p.ActiveProducers {
				if active.CurrentTxnStartOffset >= 0 {
					open[metadata.Producer{ID: active.ProducerID, Epoch: int16(active.ProducerEpoch)}] = true
				}
			}
		}
	}
	return open, known
}
