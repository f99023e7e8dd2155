package share

import (
	"time"

	"varve/commitlog/record"
	"varve/internal/share/delivery"
)

// markerReadBytes has room for some hundred transaction markers.
const markerReadBytes = 16 << 10

// skipTrailingMarkers archives the rest of the log if that is only transaction markers. Fetches do so, too.
// But members that leave after the last record would leave a drained queue with a backlog. Only sweep calls it.
func (p *partition) skipTrailingMarkers() {
	p.mu.Lock()
	rest, ok := p.readableLocked()
	ok = ok && time.Since(p.mu.used) >= time.Second
	p.mu.Unlock()
	if !ok || rest.from < p.recordsUpTo || rest.from < p.replica.Offsets().LocalStart {
		return
	}

	r := p.readAt(rest.from, markerReadBytes, false, 0)
	defer r.Records.Release()
	end := rest.from
	err := r.Headers(func(h record.Batch) bool {
		if h.Control() {
			end = h.LastOffset() + 1
		} else {
			p.recordsUpTo = h.LastOffset() + 1
		}
		return h.Control() && end < rest.to
	})
	if err != nil || end < rest.to {
		return
	}
	p.step(func(machine *delivery.Partition, now time.Time) delivery.Effects {
		_, e := machine.Acquire(delivery.Fetch{MaxRecords: 1, Offset: rest.from,
			Batches: []delivery.Batch{{First: rest.from, Last: rest.to - 1, Control: true}}}, now)
		return e
	})
}

// groupsWithSessions returns the groups that have a session on this broker.
func (m *Manager) groupsWithSessions() map[string]bool {
	m.sessions.Lock()
	defer m.sessions.Unlock()
	groups := map[string]bool{}
	for member := range m.sessions.all {
		groups[member.Group] = true
	}
	return groups
}
