package share

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/fetch"
	"varve/internal/config"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// The bounds of the time between two attempts to load a partition, or to write its dead letters.
const minBackoff, maxBackoff = 20 * time.Millisecond, time.Second

// load claims the row, and retries until that succeeds or cannot. Fetches get no records meanwhile, and no error:
// Java's share consumer does not survive COORDINATOR_NOT_AVAILABLE or OFFSET_NOT_AVAILABLE there.
func (p *partition) load() (sharestate.State, error) {
	began := time.Now()
	latest := sharestate.Uninitialized
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		// The end as of the first fetch: an outage must not skip what is produced during it.
		if latest < 0 && p.replica.Caught() {
			latest = p.replica.Offsets().HighWatermark
		}
		state, err := p.claim(began, latest)
		if err == nil {
			p.metrics.loads.Observe(time.Since(began).Seconds())
		}
		if err == nil || isPermanent(err) || p.checkLeader() != nil || p.ctx.Err() != nil {
			return state, err
		}

		if backoff == maxBackoff {
			p.warn("share partition not loaded, will be tried again", err)
		}
		if !errors.Is(err, kerr.OffsetNotAvailable) { // a new leader catches up soon
			p.mu.Lock()
			p.mu.attempted = true
			p.wakeAllLocked()
			p.mu.Unlock()
		}
		if !sleep(p.ctx, backoff, nil) {
			return state, err
		}
	}
}

// claim returns the row with a start offset, which is stored.
func (p *partition) claim(now time.Time, latest int64) (sharestate.State, error) {
	if s := p.cfg.Image().Partition(p.key.TopicPartition); s == nil || s.Recovery == metadata.Recovering {
		return sharestate.State{}, kerr.OffsetNotAvailable
	}
	state, err := p.cfg.Store.Claim(p.ctx, p.key, p.leaderEpoch, p.replica.Log())
	if err != nil || state.StartOffset != sharestate.Uninitialized {
		return state, err
	}

	reset := p.cfg.Settings(p.key.Group).OffsetReset
	switch {
	case reset.Strategy == config.ResetEarliest:
		state.StartOffset = p.replica.Offsets().LogStart
	case latest < 0:
		err = kerr.OffsetNotAvailable
	case !state.ResetAt.IsZero():
		state.StartOffset, err = p.offsetAt(state.ResetAt.Add(-reset.Duration), latest)
	case reset.Strategy == config.ResetByDuration:
		state.StartOffset, err = p.offsetAt(now.Add(-reset.Duration), latest)
	default:
		state.StartOffset = latest
	}
	if err == nil {
		err = p.writeAndWait(state)
	}
	if err != nil {
		p.cfg.Store.Release(state)
	}
	return state, err
}

// offsetAt returns the first offset with a timestamp of t or later, in either tier, but at most latest.
func (p *partition) offsetAt(t time.Time, latest int64) (int64, error) {
	found, err := p.cfg.Fetcher.ListOffset(p.ctx, p.key.TopicPartition, p.leaderEpoch, max(t.UnixMilli(), 0),
		fetch.ReadUncommitted)
	if found.Offset < 0 {
		return latest, err
	}
	return min(found.Offset, latest), err
}

func (p *partition) writeAndWait(state sharestate.State) error {
	done := make(chan error, 1)
	p.cfg.Store.Write(state, func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// verifyClaims writes the rows of the loaded partitions that are new to a session. That unloads those which were
// reset or deleted just before the member joined, even if this broker has not been notified yet.
func (m *Manager) verifyClaims(ctx context.Context, req *FetchRequest) {
	var writes []*PendingAck
	for _, tp := range req.Partitions {
		if req.Refused[tp] != nil || !m.cfg.Store.Reachable() || !req.Session.firstUse(tp) {
			continue
		}
		write, done := newPendingAck()
		event := func(machine *delivery.Partition, now time.Time) delivery.Effects { return machine.Rewrite(done, now) }
		if p := m.lookup(req.Session.Group, tp); p != nil && p.step(event) {
			writes = append(writes, write)
		}
	}
	for _, write := range writes {
		_ = write.Wait(ctx) // a failure closes or pauses the partition
	}
}
