package replica

import (
	"context"
	"time"

	"varve/metadata"
)

type (
	// reportShort tells Postgres that no replica has the offsets [from, to) any more: shortReportedEvent.
	reportShort struct {
		epoch    int32
		from, to int64
	}
	shortReportedEvent struct{}
)

func (e reportShort) by(r runner) event { return r.reportShort(e) }

func (shortReportedEvent) step(m *machine, now time.Time) {
	m.promised = m.facts.end // Postgres remembers the loss now, in place of the checkpoint
	m.proceed(now)
}

// lossStore is a Store that keeps losses. Implemented by internal/store/postgres.
type lossStore interface {
	RecordShortLog(ctx context.Context, tp metadata.TopicPartition, leaderEpoch int32, end, highWatermark int64) error
}

func (r *errands) reportShort(e reportShort) event {
	if store, ok := r.m.cfg.Store.(lossStore); ok && !r.m.retry(r.p, e.epoch, "recording a loss",
		func() error { return store.RecordShortLog(r.m.ctx, r.p.key, e.epoch, e.from, e.to) }) {
		return nil
	}
	return shortReportedEvent{}
}
