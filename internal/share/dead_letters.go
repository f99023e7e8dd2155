package share

import (
	"cmp"
	"context"
	"time"

	"varve/internal/config/feature"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
)

// archivingScan is the longest time between two searches for inherited dead letters. One after each election would
// not do: the earlier leader can write a row until it is claimed.
const archivingScan = time.Minute

// OnLead says that this broker is about to lead a partition, which may come with dead letters to write.
func (m *Manager) OnLead() { m.scanned.Store(nil) }

// loadArchiving loads the partitions with records that await their dead letters, since no fetch may come.
func (m *Manager) loadArchiving(ctx context.Context) error {
	last := m.scanned.Load()
	if last != nil && time.Since(*last) < archivingScan || m.cfg.Image().FeatureLevel() < feature.ShareGroups {
		return nil
	}
	m.scanned.Store(new(time.Now()))
	keys, err := m.cfg.Store.Archiving(ctx, m.cfg.Self)
	for _, key := range keys {
		_, openErr := m.open(key)
		err = cmp.Or(err, openErr)
	}
	if err != nil {
		m.scanned.Store(nil)
	}
	return err
}

// writeDeadLetters makes one attempt, after backoff. The machine asks again for what is left.
func (p *partition) writeDeadLetters(ranges []sharestate.Range, backoff time.Duration) {
	if !sleep(p.ctx, backoff, nil) {
		return
	}
	written, err := p.cfg.WriteDeadLetters(p.ctx, p.key, p.cfg.Settings(p.key.Group), ranges, p.readBatches)
	p.step(func(machine *delivery.Partition, now time.Time) delivery.Effects {
		p.mu.deadLetterErr, p.mu.deadLetterBackoff = err, 0
		if len(written) == 0 {
			p.mu.deadLetterBackoff = min(max(2*backoff, minBackoff), maxBackoff)
		}
		return machine.DeadLettersDone(written, now)
	})
}
