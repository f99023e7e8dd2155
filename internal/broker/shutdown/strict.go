package shutdown

import (
	"context"
	"maps"
	"slices"

	"varve/internal/replication/bucketpath"
	"varve/metadata"
	"varve/replica"
)

// handOverStrict resigns the strict partitions that no follower can lead, while this broker still serves. So one
// transaction lies between their last acknowledgement and the next leader's election, and the writes that wait
// meanwhile are told who leads. What fails is left to Drain.
func (s *Sequence) handOverStrict(ctx context.Context) {
	im := s.cfg.Publisher.Image()
	stays := func(id metadata.BrokerID) bool { return id != s.cfg.Self && im.Live(id) }
	if !s.isBucketAway && !slices.ContainsFunc(slices.Collect(maps.Keys(im.Brokers)), stays) {
		return // nobody else could take the writes that are under way
	}

	var alone []metadata.TopicPartition
	s.cfg.Partitions.Each(func(p *replica.Partition) {
		if bucketpath.StaysInSync(im, p.Key()) && !slices.ContainsFunc(im.Partition(p.Key()).ISR, stays) {
			alone = append(alone, p.Key())
		}
	})
	paused := s.cfg.Tier.PauseShipping(ctx, alone)
	if len(paused) == 0 {
		return
	}

	r := s.resignation(paused)
	r.OnlyShipped = true
	left, err := s.cfg.Store.Resign(ctx, r)
	if err != nil {
		s.cfg.Logger.Info("partitions are not handed over through the bucket yet", "reason", err)
		return
	}
	s.hasLeftBucket = s.isBucketAway
	s.cfg.Logger.Info("partitions are handed over through the bucket", "partitions", len(paused)-len(left))
	_ = s.cfg.Publisher.Refresh(ctx) // the next step refreshes, too
}

// HasLeftBucket reports whether HandOver has resigned partitions without waiting for a bucket that was away.
func (s *Sequence) HasLeftBucket() bool { return s.hasLeftBucket }
