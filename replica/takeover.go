package replica

import (
	"math"

	"varve/metadata"
)

// isComplete reports whether a rebuilt log has every acknowledged record. ok is false if it gives up
// (Manager.retry).
func (r *errands) isComplete(e reportRebuilt) (complete, ok bool) {
	if e.isComplete {
		return true, true
	}

	ok = r.m.retry(r.p, e.epoch, "comparing the log with the final offset", func() (err error) {
		complete, err = r.m.store.ReachesFinalOffset(r.m.ctx, r.p.key, r.m.cfg.Self, e.epoch, e.lostFrom)
		return err
	})
	return complete, ok
}

// awaitsTakeover reports whether p is known to have a final offset, so that it needs no log.
func (m *Manager) awaitsTakeover(p *Partition) bool {
	final, _ := m.store.ReachesFinalOffset(m.ctx, p.key, m.cfg.Self, p.LeaderEpoch(), math.MaxInt64)
	return final
}

// takeoverEpochs returns none if the store fails: old logs are then set aside, and not removed.
func (m *Manager) takeoverEpochs() map[metadata.TopicPartition]int32 {
	epochs, err := m.store.TakeoverEpochs(m.ctx)
	if err != nil {
		return nil
	}
	return epochs
}
