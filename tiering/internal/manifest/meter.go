package manifest

import (
	"sync"
	"time"
)

// meterMemory is the busy time after which older work begins to count less.
const meterMemory = 30 * time.Second

// A Meter measures the throughput of a step that concurrent uploads share: their bytes, by the time in which any of
// them was at that step. It is safe for concurrent use. A nil *Meter measures nothing.
type Meter struct {
	mu struct {
		sync.Mutex
		active  int
		counted time.Time // busy has the time up to here
		busy    time.Duration
		bytes   int64
	}
}

// Begin notes that an upload enters the step. End must follow.
func (m *Meter) Begin(now time.Time) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.active == 0 {
		m.mu.counted = now
	}
	m.mu.active++
}

// End notes that an upload leaves the step, which has handled so many bytes of it.
func (m *Meter) End(now time.Time, bytes int64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.busy > meterMemory {
		m.mu.busy /= 2
		m.mu.bytes /= 2
	}

	m.mu.active--
	m.mu.busy += now.Sub(m.mu.counted)
	m.mu.counted = now
	m.mu.bytes += bytes
}

// Rate returns bytes per second; 0 before the first End.
func (m *Meter) Rate() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.busy <= 0 {
		return 0
	}
	return float64(m.mu.bytes) / m.mu.busy.Seconds()
}
