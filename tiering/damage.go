package tiering

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"varve/internal/jobs"
	"varve/metadata"
	"varve/replica"
)

// saysDamaged reports whether err says that an object is missing, or has other bytes than were
// written. A store that does not answer, or that refuses, says nothing of the kind.
func saysDamaged(err error) bool {
	var bundle *BundleError
	for _, damage := range []error{ErrNotFound, ErrChecksum, ErrDisagree, errDamaged, errDisplaced} {
		if errors.Is(err, damage) {
			return true
		}
	}
	return errors.As(err, &bundle)
}

// Damaged reports whether err, with which a live segment could not be read, says that one of its
// objects is damaged or missing. An object that was cut short looks like a read that broke off: the
// store is asked for the sizes then.
func Damaged(ctx context.Context, b Bucket, row *metadata.RemoteSegment, err error) bool {
	if err == nil || saysDamaged(err) {
		return err != nil
	}
	if errors.Is(err, ErrUnavailable) || ctx.Err() != nil {
		return false
	}

	for key, size := range map[string]int64{LogKey(row): row.Objects().LogBytes, IdxKey(row): row.IdxBytes} {
		if info, err := b.Stat(ctx, key); err == nil && info.Size != size {
			return true
		}
	}
	return false
}

// mostSuspects bounds how many damaged segments are remembered until Postgres knows of them.
const mostSuspects = 1000

// suspects are the segments that could not be read because an object is damaged or missing, until
// Postgres knows of them. The zero value is ready.
type suspects struct {
	mu struct {
		sync.Mutex
		problems map[uuid.UUID]string
	}
}

func (s *suspects) add(segment uuid.UUID, problem error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.problems == nil {
		s.mu.problems = map[uuid.UUID]string{}
	}
	if len(s.mu.problems) < mostSuspects { // readers come again for the others
		s.mu.problems[segment] = problem.Error()
	}
}

// drain returns all, and forgets them.
func (s *suspects) drain() map[uuid.UUID]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.mu.problems = nil }()
	return maps.Clone(s.mu.problems)
}

// damagedPage is how many damaged segments are read from Postgres at a time.
const damagedPage = 1000

// eachDamaged calls f for all damaged segments, by partition and offset. No query is open
// meanwhile, so f may take its time.
func eachDamaged(ctx context.Context, d Damages, f func(*metadata.RemoteSegment)) error {
	for after := (metadata.RemoteSegment{}); ; {
		page, err := d.DamagedSegments(ctx, after, damagedPage)
		if err != nil {
			return err
		}
		for i := range page {
			f(&page[i])
		}

		if len(page) < damagedPage {
			return nil
		}
		after = page[len(page)-1]
	}
}

// lastCopies has for each partition the first offset of the first damaged segment that the log here
// has whole. From there on local segments stay, for they may be the only ones that are sound. Until
// it is known which are damaged, that counts for all.
type lastCopies struct {
	atomic.Pointer[map[metadata.TopicPartition]int64]
}

// keepLastCopies finds out which local segments must stay because the bucket's are damaged. Healing
// does not do that on the way: it may take hours for a segment, and more are reported meanwhile.
func (m *Manager) keepLastCopies(ctx context.Context) error {
	if m.cfg.Refused() {
		return jobs.ErrSkipped
	}
	if err := m.reportSuspects(ctx); err != nil {
		return err
	}
	return m.lastCopies.update(ctx, m.cfg.Ledger, m.cfg.Partitions)
}

// update replaces what is known. With an error, that stays as it is.
func (l *lastCopies) update(ctx context.Context, d Damages, partitions *replica.Manager) error {
	from := map[metadata.TopicPartition]int64{}
	err := eachDamaged(ctx, d, func(row *metadata.RemoteSegment) {
		if _, found := from[row.TopicPartition]; found {
			return
		}
		if p, err := partitions.Partition(row.TopicPartition); err == nil && p.Log().FirstSegment() <= row.BaseOffset {
			from[row.TopicPartition] = row.BaseOffset
		}
	})
	if err == nil {
		l.Store(&from)
	}
	return err
}

// limit returns c without what only the log here has in a sound state.
func (l *lastCopies) limit(tp metadata.TopicPartition, c coverage) coverage {
	known := l.Load()
	if known == nil {
		return coverage{}
	}
	if from, ok := (*known)[tp]; ok {
		c.to = min(c.to, from)
	}
	return c
}
