package shutdown

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"varve/internal/base/wait"
	"varve/internal/config/feature"
	"varve/membership"
	"varve/metadata"
	"varve/replica"
)

const (
	stopProbeTimeout = time.Second
	stopProbePause   = 50 * time.Millisecond
	settlePoll       = 5 * time.Millisecond
	// redirectDelay is how long a broker goes on serving after it has given its leaderships up. In
	// that time it tells clients who leads now. A closed connection would tell them nothing.
	redirectDelay = 100 * time.Millisecond
)

// HandOver gives leaderships to the brokers that stay, and returns when these know that they lead. Meanwhile
// this broker still serves, so that clients and followers hear from it who leads now. It takes at most 60%
// of varve.shutdown.timeout.ms, and leaves to Drain what it has not achieved.
func (s *Sequence) HandOver(ctx context.Context) {
	tenth := s.cfg.Timeout / 10
	led := s.led()
	step := func(limit time.Duration, f func(context.Context)) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		f(ctx)
	}
	step(2*tenth, s.awaitPeers)

	// Brokers that stop together do not hand over to each other. Retire repeats the mark if it fails here.
	var markErr error
	step(min(tenth/2, 2*time.Second), func(ctx context.Context) { markErr = s.markShutdown(ctx) })

	s.stopLeaderAcks()
	step(min(tenth/2, time.Second), s.shipTail)
	if markErr == nil { // otherwise writes would wait for a resignation that is unlikely to succeed
		step(tenth, s.handOverStrict)
	}
	step(tenth, s.awaitFollowers)
	step(tenth, func(ctx context.Context) { s.retire(ctx, led) })
}

func (s *Sequence) markShutdown(ctx context.Context) error {
	if err := s.cfg.Publisher.Refresh(ctx); err != nil {
		return err
	}
	if err := s.cfg.Store.MarkShutdown(ctx, s.cfg.Self, s.cfg.Node.Epoch()); err != nil {
		return err
	}
	return s.cfg.Publisher.Refresh(ctx)
}

// shipTail ships records now, since the next leaders may crash before they do. Drain reports a failure.
func (s *Sequence) shipTail(ctx context.Context) {
	var requests errgroup.Group
	requests.Go(func() error { return s.cfg.Tier.ShipTail(ctx) })
	if s.cfg.HasBucket { // an idle broker ships nothing, and would not notice that the bucket is away
		requests.Go(func() error { return s.cfg.Tier.ProveOwnership(ctx) })
	}
	s.isBucketAway = requests.Wait() != nil
}

// awaitPeers waits until each live broker has responded or is fenced. Otherwise one that has just crashed could
// become the only in-sync replica.
func (s *Sequence) awaitPeers(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for id := range s.cfg.Publisher.Image().Brokers {
		probes.Go(func() {
			for im := s.cfg.Publisher.Image(); id != s.cfg.Self && im.Live(id); im = s.cfg.Publisher.Image() {
				soon, cancel := context.WithTimeout(ctx, stopProbeTimeout)
				alive := s.cfg.Probe(soon, im.Brokers[id]) == membership.Alive
				cancel()
				if alive || !wait.Sleep(ctx, stopProbePause) {
					return
				}
				s.cfg.Node.Suspect(id)
			}
		})
	}
}

// stopLeaderAcks has acks=1 wait for the high watermark from now on, also if Postgres is away.
func (s *Sequence) stopLeaderAcks() {
	s.leaderAcked = map[*replica.Partition]int64{}
	s.cfg.Partitions.All(func(p *replica.Partition) {
		end := p.StopLeaderAcks()
		s.leaderAcked[p] = min(end, p.Log().End()) // the log may have been truncated since
	})
}

// unreplicated returns the led partitions whose next leader may lack records that were acknowledged with acks=1.
func (s *Sequence) unreplicated() (all []*replica.Partition) {
	im := s.cfg.Publisher.Image()
	stays := func(id metadata.BrokerID) bool { return id != s.cfg.Self && im.Live(id) }
	for p, end := range s.leaderAcked {
		if state := im.Partition(p.Key()); state != nil && p.Leading() && p.Offsets().HighWatermark < end &&
			slices.ContainsFunc(slices.Concat(state.ISR, state.ELR), stays) {
			all = append(all, p)
		}
	}
	return all
}

func (s *Sequence) awaitFollowers(ctx context.Context) {
	for len(s.unreplicated()) > 0 {
		if !wait.Sleep(ctx, settlePoll) {
			s.cfg.Logger.Warn("followers have not caught up before the stop", "partitions", len(s.unreplicated()),
				"hint", "records of acks=1 may be lost in topics that stay out of the bucket, or below feature level 4")
			return
		}
	}
}

// removeSlowFollowers keeps unreplicated partitions from getting a leader that lacks records. They go to a follower
// that catches up, or else to the bucket. It returns the partitions that it has changed.
func (s *Sequence) removeSlowFollowers(ctx context.Context) (tps []metadata.TopicPartition, err error) {
	for _, p := range s.unreplicated() {
		if s.isShipped(p.Config()) && s.cfg.Publisher.Image().CheckLevel(feature.Takeover) == nil {
			tps = append(tps, p.Key())
		}
	}
	if len(tps) == 0 {
		return nil, nil
	}
	err = s.cfg.Store.ShrinkToLeader(ctx, s.cfg.Self, s.cfg.Node.Epoch(), tps)
	if err != nil && !errors.Is(err, kerr.StaleBrokerEpoch) {
		return nil, err
	}
	return tps, s.cfg.Publisher.Refresh(ctx)
}

// awaitRejoin gives the followers of tps that were not slow the time to rejoin the ISR.
func (s *Sequence) awaitRejoin(ctx context.Context, tps []metadata.TopicPartition) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout/25)
	defer cancel()
	isAlone := func(tp metadata.TopicPartition) bool {
		state := s.cfg.Publisher.Image().Partition(tp)
		return state != nil && len(state.ISR) == 1
	}
	for slices.ContainsFunc(tps, isAlone) && wait.Sleep(ctx, settlePoll) {
	}
}

// retire hands partitions to their followers. led is how many this broker led when its stop began.
func (s *Sequence) retire(ctx context.Context, led int) {
	shrunk, err := s.removeSlowFollowers(ctx)
	if err == nil {
		s.awaitRejoin(ctx, shrunk)
		err = s.cfg.Node.Retire(ctx)
	}
	if err != nil {
		s.cfg.Logger.Warn("leaderships not handed over before the stop", "error", err,
			"hint", "their partitions wait until the others notice that this broker is gone")
		return
	}

	// Clients that still ask this broker hear from it who leads now. A broker that gave nothing
	// up has nothing to tell, and may stop at once.
	s.awaitHandOver(ctx)
	if s.led() < led {
		wait.Sleep(ctx, redirectDelay)
	}
}

// led returns how many partitions this broker leads.
func (s *Sequence) led() (n int) {
	s.cfg.Partitions.Each(func(*replica.Partition) { n++ })
	return n
}

// awaitHandOver waits until this broker leads nothing any more that others are to lead.
func (s *Sequence) awaitHandOver(ctx context.Context) {
	tick := time.NewTicker(settlePoll)
	defer tick.Stop()
	for !s.cfg.Partitions.HandedOver() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
