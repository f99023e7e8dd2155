package replica

import (
	"context"
	"math"

	"varve/metadata"
)

// takeoverStore is a Store that knows final offsets. internal/store/cluster documents the methods.
type takeoverStore interface {
	ReachesFinalOffset(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		end int64) (bool, error)
	TakeoverEpochs(ctx context.Context) (map[metadata.TopicPartition]int32, error)
}

// isComplete reports whether a rebuilt log has every acknowledged record. ok is false if it gives up
// (Manager.retry).
func (r *errands) isComplete(e reportRebuilt) (complete, ok bool) {
	store, knows := r.m.cfg.Store.(takeoverStore)
	ok = !knows || r.m.retry(r.p, e.epoch, "comparing the log with the final offset", func() (err error) {
		complete, err = store.ReachesFinalOffset(r.m.ctx, r.p.key, r.m.cfg.Self, e.epoch, e.lostFrom)
		return err
	})
	return complete, ok
}

// awaitsTakeover reports whether p is known to have a final offset, so that it needs no log.
func (m *Manager) awaitsTakeover(p *Partition) (final bool) {
	if store, ok := m.cfg.Store.(takeoverStore); ok {
		final, _ = store.ReachesFinalOffset(m.ctx, p.key, m.cfg.Self, p.LeaderEpoch(), math.MaxInt64)
	}
	return final
}

// takeoverEpochs returns none if the store fails: old logs are then set aside, and not removed.
func (m *Manager) takeoverEpochs() map[metadata.TopicPartition]int32 {
	if store, ok := m.cfg.Store.(takeoverStore); ok {
		if epochs, err := store.TakeoverEpochs(m.ctx); err == nil {
			return epochs
		}
	}
	return nil
}
