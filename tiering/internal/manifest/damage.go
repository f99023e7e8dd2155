package manifest

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// maxSuspects bounds how many damaged segments are remembered until Postgres knows of them.
const maxSuspects = 1000

// suspects are the segments that could not be read because an object is damaged or missing, until
// Postgres knows of them. The zero value is ready.
type suspects struct {
	mu struct {
		sync.Mutex
		problems map[uuid.UUID]string
	}
}

func (s *suspects) Add(segment uuid.UUID, problem error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.problems == nil {
		s.mu.problems = map[uuid.UUID]string{}
	}
	if len(s.mu.problems) < maxSuspects { // readers come again for the others
		s.mu.problems[segment] = problem.Error()
	}
}

// Drain returns all, and forgets them.
func (s *suspects) Drain() map[uuid.UUID]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.mu.problems = nil }()
	return maps.Clone(s.mu.problems)
}

// damagedPage is how many damaged segments are read from Postgres at first. Each query sorts all of them, so later
// pages double up to maxDamagedPage.
const damagedPage, maxDamagedPage = 1000, 16_000

// EachDamaged calls f for all damaged segments, by partition and offset. No query is open
// meanwhile, so f may take its time.
func EachDamaged(ctx context.Context, d Damages, f func(*metadata.RemoteSegment)) error {
	var after metadata.RemoteSegment
	for limit := damagedPage; ; limit = min(2*limit, maxDamagedPage) {
		page, err := d.DamagedSegments(ctx, after, limit)
		if err != nil {
			return err
		}
		for i := range page {
			f(&page[i])
		}

		if len(page) < limit {
			return nil
		}
		after = page[len(page)-1]
	}
}

// tellAgain is how often it is said that an object is still missing.
const tellAgain = 10 * time.Minute

// maxMissing bounds how many segments are remembered whose objects are gone.
const maxMissing = 1000

// MissingObjects remembers which segments had no object in the bucket, so that this is logged now and then
// and not with every read. The zero value is ready.
type MissingObjects struct {
	mu struct {
		sync.Mutex
		toldAt map[uuid.UUID]time.Time // zero: not told yet
	}
}

// ShouldLog notes that a segment's object was not there. say is true if that is to be logged: the
// second time, and then every ten minutes (tellAgain). The first time proves nothing: another
// leader, of which this process has not heard yet, may have deleted the segment.
func (m *MissingObjects) ShouldLog(segment uuid.UUID, now time.Time) (say bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	told, seen := m.mu.toldAt[segment]
	switch {
	case !seen:
		if m.mu.toldAt == nil || len(m.mu.toldAt) >= maxMissing {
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
