package replica

import (
	"context"
	"math"
	"time"

	"varve/internal/config"
)

// A scrubber reads every local segment once per varve.scrub.interval.ms, at no more than
// varve.scrub.max.bytes.per.second, so that bytes that rot on the disk are found while there is
// still a copy to repair them from. What it finds, the log remembers (commitlog.Log.Damaged) and
// tiering has repaired, from the bucket or from other replicas (PatchDamage).
type scrubber struct{ m *Manager }

// run scrubs until the manager closes. There are ten passes per interval, and each reads the
// segments that are due: none is late by more than a tenth, if the disk is fast enough. The
// interval may be set to another value meanwhile.
func (s scrubber) run() {
	for last := time.Now(); ; {
		select {
		case <-time.After(max(min(s.pause()-time.Since(last), time.Second), 10*time.Millisecond)):
		case <-s.m.ctx.Done():
			return
		}

		if time.Since(last) >= s.pause() {
			s.pass()
			last = time.Now()
		}
	}
}

// pause returns the time between two passes, by the interval that is set now.
func (s scrubber) pause() time.Duration {
	return min(s.m.cfg.Broker().ScrubInterval/10, 10*time.Minute)
}

// pass checks, log by log, the segments that were last scrubbed more than an interval ago. All logs
// share one rate. A log that fails to be scrubbed does not end the pass.
func (s scrubber) pass() { s.scrub(s.m.ctx, time.Now().Add(-s.m.cfg.Broker().ScrubInterval)) }

// ScrubOnce checks all segments, whenever that was done last. It returns an error only if ctx ends.
func (m *Manager) ScrubOnce(ctx context.Context) error {
	scrubber{m}.scrub(ctx, time.Now().Add(time.Second)) // logs note whole seconds
	return ctx.Err()
}

// scrub checks the segments that were last scrubbed before due.
func (s scrubber) scrub(ctx context.Context, due time.Time) {
	throttle := s.m.throttle(ctx, &quota{}, func(b *config.Broker) float64 { return b.ScrubBytesPerSecond })

	for _, p := range *s.m.partitions.Load() {
		l := p.log.Load()
		if l == nil || p.removed.Load() || p.failed.Load() != nil {
			continue
		}

		if err := l.Scrub(due, throttle); err != nil {
			if ctx.Err() != nil {
				return
			}
			s.m.cfg.Logger.Warn("a log could not be scrubbed; it has its turn again", "topic", p.topic, "partition",
				p.key.Partition, "error", err)
		}
	}
}

// throttle returns a function that is told how many bytes have passed, and waits so that they are
// no more than perSecond, whose value may change meanwhile. Functions that share q share the rate.
// They return an error when ctx ends.
func (m *Manager) throttle(ctx context.Context, q *quota,
	perSecond func(*config.Broker) float64) func(bytes int) error {
	const slack = 10 * time.Millisecond // is not worth a pause, and stays owed
	current := func() int64 {
		if rate := perSecond(m.cfg.Broker()); rate < math.MaxInt64 {
			return int64(rate)
		}
		return math.MaxInt64
	}
	return func(bytes int) error {
		for wait := q.charge(bytes, current(), time.Now()); wait > slack; wait = q.charge(0, current(), time.Now()) {
			select {
			case <-time.After(wait):
			case <-ctx.Done():
			}
			if ctx.Err() != nil {
				break
			}
		}
		return ctx.Err()
	}
}
