package delivery

import (
	"time"

	"varve/internal/share/sharestate"
)

// RestartBackoffs begins the backoff of all records that await a retry. Its end is not stored, so a leader calls this
// after loading: a retry may come late, but never early.
func (p *Partition) RestartBackoffs(now time.Time) {
	for i := range p.spans {
		p.beginBackoff(&p.spans[i], now)
	}
}

func (p *Partition) beginBackoff(s *span, now time.Time) {
	if s.State == sharestate.Available && s.DeliveryCount > 0 && p.settings.RetryBackoff > 0 {
		s.released = now
	}
}

// due returns when the lock or the backoff of s ends; zero: never. A backoff goes by the present settings, so that an
// operator can shorten it.
func (p *Partition) due(s *span) time.Time {
	switch {
	case s.backsOff():
		backoff, limit := p.settings.RetryBackoff, max(p.settings.MaxRetryBackoff, p.settings.RetryBackoff)
		for n := int16(1); n < s.DeliveryCount && backoff < limit; n++ {
			backoff *= 2
		}
		return s.released.Add(min(backoff, limit))
	case p.Paused():
		return time.Time{}
	}
	return s.deadline
}
