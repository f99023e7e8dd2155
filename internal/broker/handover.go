package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"varve/internal/base/wait"
	"varve/membership"
	"varve/metadata"
	"varve/replica"
)

const (
	stopProbeTimeout = time.Second
	stopProbePause   = 50 * time.Millisecond
)

// handOver gives leaderships to the brokers that stay, and returns when these know that they lead. Meanwhile
// this broker still serves, so that clients and followers hear from it who leads now. It takes less than half
// of varve.shutdown.timeout.ms, and leaves to drain what it has not achieved.
func (b *broker) handOver(ctx context.Context) {
	tenth := b.cfg.ShutdownTimeout / 10
	step := func(limit time.Duration, f func(context.Context)) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		f(ctx)
	}
	step(2*tenth, b.awaitPeers)

	// Brokers that stop together do not hand over to each other. Retire repeats the mark if it fails here.
	step(min(tenth/2, 2*time.Second), func(ctx context.Context) {
		if b.publisher.Refresh(ctx) == nil && b.store.MarkShutdown(ctx, b.self(), b.node.Epoch()) == nil {
			_ = b.publisher.Refresh(ctx)
		}
	})

	// The next leaders may crash before they ship these records. drain reports a failure.
	step(min(tenth/2, time.Second), func(ctx context.Context) { _ = b.tier.ShipTail(ctx) })
	step(tenth, b.awaitFollowers)
	step(tenth, b.retire)
}

func (b *broker) self() metadata.BrokerID { return metadata.BrokerID(b.cfg.NodeID) }

// awaitPeers waits until each live broker has responded or is fenced. Otherwise one that has just crashed could
// become the only in-sync replica.
func (b *broker) awaitPeers(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for id := range b.publisher.Image().Brokers {
		probes.Go(func() {
			for im := b.publisher.Image(); id != b.self() && im.Live(id); im = b.publisher.Image() {
				soon, cancel := context.WithTimeout(ctx, stopProbeTimeout)
				alive := b.probe(soon, im.Brokers[id]) == membership.Alive
				cancel()
				if alive || !wait.Sleep(ctx, stopProbePause) {
					return
				}
				b.node.Suspect(id)
			}
		})
	}
}

// awaitFollowers waits until the next leaders have what this broker has acknowledged with acks=1. Since
// MarkShutdown, those acknowledgements wait for the high watermark.
func (b *broker) awaitFollowers(ctx context.Context) {
	ends := map[*replica.Partition]int64{}
	b.partitions.Each(func(p *replica.Partition) { ends[p] = p.Log().End() })
	for {
		im := b.publisher.Image()
		stays := func(id metadata.BrokerID) bool { return id != b.self() && im.Live(id) }
		maps.DeleteFunc(ends, func(p *replica.Partition, end int64) bool {
			s := im.Partition(p.Key())
			return s == nil || !p.Leading() || p.Offsets().HighWatermark >= end ||
				!slices.ContainsFunc(slices.Concat(s.ISR, s.ELR), stays)
		})
		if len(ends) == 0 {
			return
		}
		if !wait.Sleep(ctx, settlePoll) {
			b.log.Warn("followers have not caught up before the stop", "partitions", len(ends),
				"hint", "the next leaders may lack the last records that were produced with acks=1")
			return
		}
	}
}

func (b *broker) retire(ctx context.Context) {
	led := b.led()
	if err := b.node.Retire(ctx); err != nil {
		b.log.Warn("leaderships not handed over before the stop", "error", err,
			"hint", "their partitions wait until the others notice that this broker is gone")
		return
	}

	// Clients that still ask this broker hear from it who leads now. A broker that gave nothing
	// up has nothing to tell, and may stop at once.
	b.awaitHandOver(ctx)
	if b.led() < led {
		wait.Sleep(ctx, redirectDelay)
	}
}
