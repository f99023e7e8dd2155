package ship

import (
	"context"

	"varve/internal/bucket/drain"
	"varve/metadata"
)

// Pause ships no more of some partitions in their leader epochs, until Drain. With the bucket in their ISRs they
// acknowledge nothing more: later writes wait, and never reach the bucket. It may be called once.
//
// It waits for the objects on their way until ctx ends, and returns how far the bucket has those of some that are still
// led. After an error such an object may still arrive, and be acknowledged unless a takeover has fenced it.
func (s *Shipper) Pause(ctx context.Context, some drain.Results) (drain.Results, error) {
	epochs := map[metadata.TopicPartition]int32{}
	for tp, r := range some {
		epochs[tp] = r.LeaderEpoch
	}
	s.paused.Store(&epochs)
	err := s.viaBucket.flush(ctx)

	results := drain.Results{}
	for _, p := range s.observe() {
		if s.isPaused(p) {
			committed := p.Offsets().HighWatermark
			results[p.Key()] = drain.Result{LeaderEpoch: p.epoch, End: max(p.shipped().offset, committed),
				HighWatermark: committed, IsPartial: true}
		}
	}
	return results, err
}

func (t *tracker) isPaused(p *progress) bool {
	paused := t.paused.Load()
	if paused == nil || t.draining.Load() {
		return false
	}
	epoch, found := (*paused)[p.Key()]
	return found && epoch == p.epoch
}
