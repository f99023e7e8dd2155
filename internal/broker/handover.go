package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/wait"
	"varve/internal/config/feature"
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

	b.stopLeaderAcks()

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

// stopLeaderAcks has acks=1 wait for the high watermark from now on, also if Postgres is away.
func (b *broker) stopLeaderAcks() {
	b.leaderAcked = map[*replica.Partition]int64{}
	b.partitions.All(func(p *replica.Partition) {
		end := p.StopLeaderAcks()
		b.leaderAcked[p] = min(end, p.Log().End()) // the log may have been truncated since
	})
}

// unreplicated returns the led partitions whose next leader may lack records that were acknowledged with acks=1.
func (b *broker) unreplicated() (all []*replica.Partition) {
	im := b.publisher.Image()
	stays := func(id metadata.BrokerID) bool { return id != b.self() && im.Live(id) }
	for p, end := range b.leaderAcked {
		if s := im.Partition(p.Key()); s != nil && p.Leading() && p.Offsets().HighWatermark < end &&
			slices.ContainsFunc(slices.Concat(s.ISR, s.ELR), stays) {
			all = append(all, p)
		}
	}
	return all
}

func (b *broker) awaitFollowers(ctx context.Context) {
	for len(b.unreplicated()) > 0 {
		if !wait.Sleep(ctx, settlePoll) {
			b.log.Warn("followers have not caught up before the stop", "partitions", len(b.unreplicated()),
				"hint", "records of acks=1 may be lost in topics that stay out of the bucket, or below feature level 4")
			return
		}
	}
}

// removeSlowFollowers keeps unreplicated partitions from getting a leader that lacks records. They go to a follower
// that catches up, or else to the bucket. It returns the partitions that it has changed.
func (b *broker) removeSlowFollowers(ctx context.Context) (tps []metadata.TopicPartition, err error) {
	for _, p := range b.unreplicated() {
		if b.isShipped(p.Config()) && b.publisher.Image().CheckLevel(feature.Takeover) == nil {
			tps = append(tps, p.Key())
		}
	}
	if len(tps) == 0 {
		return nil, nil
	}
	err = b.store.ShrinkToLeader(ctx, b.self(), b.node.Epoch(), tps)
	if err != nil && !errors.Is(err, kerr.StaleBrokerEpoch) {
		return nil, err
	}
	return tps, b.publisher.Refresh(ctx)
}

// awaitRejoin gives the followers of tps that were not slow the time to rejoin the ISR.
func (b *broker) awaitRejoin(ctx context.Context, tps []metadata.TopicPartition) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.ShutdownTimeout/25)
	defer cancel()
	isAlone := func(tp metadata.TopicPartition) bool {
		s := b.publisher.Image().Partition(tp)
		return s != nil && len(s.ISR) == 1
	}
	for slices.ContainsFunc(tps, isAlone) && wait.Sleep(ctx, settlePoll) {
	}
}

func (b *broker) retire(ctx context.Context) {
	led := b.led()
	shrunk, err := b.removeSlowFollowers(ctx)
	if err == nil {
		b.awaitRejoin(ctx, shrunk)
		err = b.node.Retire(ctx)
	}
	if err != nil {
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
