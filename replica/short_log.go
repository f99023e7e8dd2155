package replica

import (
	"time"

	"varve/metadata"
)

type (
	// reportShort tells Postgres that no replica has the offsets [from, to) any more, and writes the markers that were
	// among them: shortReportedEvent.
	reportShort struct {
		epoch    int32
		from, to int64
	}
	shortReportedEvent struct{}
	// beginRebuild has Postgres begin a leader epoch in which the log is rebuilt from the bucket. An image follows.
	beginRebuild struct{ epoch int32 }
)

func (e beginRebuild) by(r runner) event { return r.beginRebuild(e) }

func (r *errands) beginRebuild(e beginRebuild) event {
	r.m.retry(r.p, e.epoch, "beginning to rebuild a short log", func() error {
		return r.m.store.BeginRebuild(r.m.ctx, r.p.key, r.m.cfg.Self, e.epoch)
	})
	return nil
}

func (e reportShort) by(r runner) event { return r.reportShort(e) }

func (shortReportedEvent) step(m *machine, now time.Time) {
	m.promised = m.facts.end // Postgres remembers the loss now, in place of the checkpoint
	m.proceed(now)
}

func (r *errands) reportShort(e reportShort) event {
	ends, ok := r.recordLoss(e.epoch, nil, func(open []metadata.CutTransaction) error {
		return r.m.store.RecordShortLog(r.m.ctx, r.p.key, r.m.cfg.Self, e.epoch, e.from, e.to, open)
	})
	if !ok || !r.writeLostMarkers(e.epoch, ends) {
		return nil
	}
	return shortReportedEvent{}
}
