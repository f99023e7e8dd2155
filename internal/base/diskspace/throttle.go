package diskspace

import "time"

// maxPause keeps a throttled request well within the timeouts of clients.
const maxPause = 5 * time.Second

// Status is what the last measurement of a directory has found. It is immutable.
type Status struct {
	// Rate limits writes to partitions that upload, in bytes per second. 0: no limit.
	Rate int64
	// Cached has, by the log's name, the bytes that the bucket has too, and that go when their space
	// is needed. It is empty while the directory has plenty of space.
	Cached map[string]int64
}

// CachedBytes is the sum of Cached.
func (s Status) CachedBytes() (bytes int64) {
	for _, n := range s.Cached {
		bytes += n
	}
	return bytes
}

// SetStatus replaces the Status.
func (b *Budget) SetStatus(s Status) {
	if b != nil {
		b.status.Store(&s)
	}
}

// Status returns what SetStatus was last given.
func (b *Budget) Status() Status {
	if b != nil {
		if s := b.status.Load(); s != nil {
			return *s
		}
	}
	return Status{}
}

// Charge counts n written bytes against Status.Rate, and returns how long their writer has to pause.
func (b *Budget) Charge(n int, now time.Time) time.Duration {
	rate := b.Status().Rate
	if rate == 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	owed := max(b.mu.paidAt.Sub(now), 0)
	pause := min(owed+time.Duration(n)*time.Second/time.Duration(rate), maxPause)
	b.mu.paidAt = now.Add(pause)
	return pause
}
