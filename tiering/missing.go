package tiering

import (
	"sync"
	"time"

	"github.com/google/uuid"
)

// tellAgain is how often it is said that an object is still missing.
const tellAgain = 10 * time.Minute

// mostMissing bounds how many segments are remembered whose objects are gone.
const mostMissing = 1000

// missing remembers which segments had no object in the bucket, so that this is logged now and then
// and not with every read. The zero value is ready.
type missing struct {
	mu struct {
		sync.Mutex
		toldAt map[uuid.UUID]time.Time // zero: not told yet
	}
}

// again notes that a segment's object was not there. say is true if that is to be logged: the
// second time, and then every ten minutes (tellAgain). The first time proves nothing: another
// leader, of which this process has not heard yet, may have deleted the segment.
func (m *missing) again(segment uuid.UUID, now time.Time) (say bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	told, seen := m.mu.toldAt[segment]
	switch {
	case !seen:
		if m.mu.toldAt == nil || len(m.mu.toldAt) >= mostMissing {
			m.mu.toldAt = map[uuid.UUID]time.Time{}
		}
		m.mu.toldAt[segment] = time.Time{}
		return false
	case now.Sub(told) < tellAgain:
		return false
	}
	m.mu.toldAt[segment] = now
	return true
}
