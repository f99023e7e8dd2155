package replica

import (
	"time"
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

func (r *errands) reportShort(e reportShort) event {
	recorded := r.m.retry(r.p, e.epoch, "recording a loss", func() error {
		return r.m.store.RecordShortLog(r.m.ctx, r.p.key, e.epoch, e.from, e.to)
	})
	if !recorded {
		return nil
	}
	return shortReportedEvent{}
}
