package membership

import "time"

// A pulse is how this broker's heartbeats were answered lately. A nil pulse is that of a broker
// which was never answered.
type pulse struct {
	last  time.Time // when the last heartbeat was sent that was answered
	since time.Time // when the first of those was sent that were all answered, without a gap; zero: the latest failed
}

// next returns the pulse after one more heartbeat, and leaves p as it is.
//
// A heartbeat without an answer ends the run of answered ones (see pulse.since). The next answered
// one begins a new run. So does a late one: it was sent more than within after p.last.
func (p *pulse) next(sent time.Time, answered bool, within time.Duration) *pulse {
	switch {
	case !answered && p == nil:
		return nil
	case !answered:
		return &pulse{last: p.last}
	case p == nil || p.since.IsZero() || sent.Sub(p.last) > within:
		return &pulse{last: sent, since: sent}
	}
	return &pulse{last: sent, since: p.since}
}

// steady returns true if the store has answered this broker for all of the last d. Then the silence
// of another broker towards the store says something.
func (p *pulse) steady(d time.Duration) bool {
	return p != nil && !p.since.IsZero() && time.Since(p.since) >= d && time.Since(p.last) < d
}
