package objstore

import (
	"sync"
	"time"
)

// A Throttle limits the average rate of transfers as Kafka's quotas do: a transfer of any size may
// begin once the earlier ones are paid for. It is safe for concurrent use.
type Throttle struct {
	// Rate returns the bytes per second, at least 1. It may change at any time. nil: no limit.
	Rate func() int64

	mu struct {
		sync.Mutex
		debt float64 // bytes; at most a second's worth below 0
		at   time.Time
	}
}

// Exceeded reports whether the next transfer has to wait.
func (t *Throttle) Exceeded() bool { return t.add(0) > 0 }

// Charge counts a transfer that begins.
func (t *Throttle) Charge(bytes int64) { t.add(bytes) }

func (t *Throttle) add(bytes int64) (debt float64) {
	if t.Rate == nil {
		return 0
	}
	rate := float64(t.Rate())

	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.mu.debt = max(t.mu.debt-rate*now.Sub(t.mu.at).Seconds(), -rate) + float64(bytes)
	t.mu.at = now
	return t.mu.debt
}
