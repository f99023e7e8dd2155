package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
	"varve/replica"
)

const (
	// settleWait is how long a broker that starts waits for its leaderships. After that it serves
	// clients all the same.
	settleWait = 10 * time.Second
	settlePoll = 5 * time.Millisecond
)

// awaitLeadership waits until this broker leads what it can lead, so that the first clients after a
// restart find leaders rather than retriable errors. It gives up after settleWait: a partition that
// cannot be led must not keep the others from being served.
func (b *broker) awaitLeadership(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleWait)
	defer cancel()
	tick := time.NewTicker(settlePoll)
	defer tick.Stop()

	// A partition whose log was in another directory cannot be led here, so nobody waits for it.
	self := metadata.BrokerID(b.cfg.NodeID)
	dirs := make([]metadata.DirID, 0, len(b.dirs))
	for _, d := range b.dirs {
		dirs = append(dirs, d.ID())
	}

	for {
		unsettled := countUnsettled(b.publisher.Image(), self, dirs, b.partitions)
		if unsettled == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			b.log.Warn("serving before all partitions are led", "partitions", unsettled,
				"hint", "see varve cluster status if this lasts")
			return
		}
	}
}

// countUnsettled counts the partitions that self leads, or is about to be elected for, and does not
// serve yet.
func countUnsettled(im *metadata.Image, self metadata.BrokerID, dirs []metadata.DirID, m *replica.Manager) int {
	n := 0
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			i := slices.Index(p.Replicas, self)
			switch {
			case i < 0: // no replica is here
			case p.Leader == self && p.Recovery == metadata.Recovered:
				if isStarting(m, p.TopicPartition) {
					n++
				}
			case p.Leader == metadata.NoBroker && slices.Contains(p.ISR, self) &&
				(p.Dirs[i] == uuid.Nil || slices.Contains(dirs, p.Dirs[i])): // about to be elected
				n++
			}
		}
	}
	return n
}

// isStarting returns true if this broker was elected for a partition, but does not lead it yet, or
// its log is not durable up to the end yet. It returns false if the partition has failed, because
// waiting does not help then.
func isStarting(m *replica.Manager, key metadata.TopicPartition) bool {
	p, err := m.Partition(key)
	if err != nil {
		return errors.Is(err, kerr.NotLeaderForPartition)
	}
	return !p.Leading() || p.Log().Durable() < p.Log().End()
}
