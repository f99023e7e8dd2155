package tiering

import (
	"context"
	"time"

	"varve/metadata"
)

// hurry seals the logs whose newest records somebody wants in the bucket (Wishes), of those that
// are led here. The uploads that follow take them.
func (m *Manager) hurry(ctx context.Context) {
	wanted, err := m.cfg.Ledger.WantedUploads(ctx)
	if err != nil {
		m.log.Debug("wanted uploads are looked up later", "error", err)
		return
	}
	for _, tp := range wanted {
		if err := m.promise(ctx, tp); err != nil && ctx.Err() == nil {
			m.log.Warn("sealing a log whose upload is wanted will be tried again", "topic", m.topic(tp),
				"partition", tp.Partition, "error", err)
		}
	}
}

// promise seals the log of tp, if this broker leads it, and says how far it goes.
func (m *Manager) promise(ctx context.Context, tp metadata.TopicPartition) error {
	p, err := m.cfg.Partitions.Partition(tp)
	if err != nil || !p.Leading() {
		return nil // another broker answers
	}

	// A new leader may not know yet how far its predecessor's high watermark was. It answers in a
	// later pass.
	if !p.Caught() {
		return nil
	}
	o := p.Offsets()
	if err := p.RollIfDue(time.Now(), 0); err != nil {
		return err
	}
	m.copies.endPause(tp)
	return m.cfg.Ledger.PromiseUpload(ctx, tp, o.HighWatermark, o.LastStable)
}
