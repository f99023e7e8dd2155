package ship

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"varve/internal/replication/bucketpath"
	"varve/replica"
)

// maxMarks is how many marks a partition keeps. With more, ages would be more exact.
const maxMarks = 16

// A mark says that the records from offset on were appended after a time.
type mark struct {
	offset int64
	at     time.Time
}

// A cut is how far one stream has read a partition. stream.cutting guards it.
type cut struct {
	opened     bool  // it has made a slice
	end        int64 // objects, stored or on their way, have the records below
	logStart   int64 // that of the last slice
	awaitsCopy bool
}

// progress is how far a partition is shipped in one leader epoch. It is safe for concurrent use.
type progress struct {
	*replica.Partition
	epoch      int32
	unreadable atomic.Pointer[error] // why the last read has failed; nil: it has not

	cut, urgentCut cut

	mu struct {
		sync.Mutex
		shipped     position
		inheritable position // the part of that which is committed
		marks       []mark   // ascending
		located     bool     // it is known what earlier leaders have brought into the bucket
	}
}

func (p *progress) isCurrent() bool { return p.TakesWrites() && p.LeaderEpoch() == p.epoch }

func (p *progress) shipped() position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.shipped
}

func (p *progress) viaBucket() bool { return p.Config().Replication.ViaBucket }

// advance notes that the bucket has all below offset, where a record of lastEpoch ends. The offsets below committed are
// known to be so.
func (p *progress) advance(offset int64, lastEpoch int32, committed int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := position{offset: offset, lastEpoch: lastEpoch, leaderEpoch: p.epoch}
	if offset > p.mu.shipped.offset {
		p.mu.shipped = at
	}
	if offset > p.mu.inheritable.offset && offset == bucketpath.Inheritable(offset, committed) {
		p.mu.inheritable = at
	}
}

// inheritable returns the position on which later leaders may rely.
func (p *progress) inheritable() position {
	p.mu.Lock()
	shipped, known := p.mu.shipped, p.mu.inheritable
	p.mu.Unlock()
	if known == shipped { // as on the direct path
		return known
	}

	p.skipTo(bucketpath.Inheritable(shipped.offset, p.Offsets().HighWatermark))
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.inheritable
}

// skipTo is advance for a committed offset of the log as it is now.
func (p *progress) skipTo(offset int64) {
	offset = min(offset, p.Log().End())
	if epoch := p.Log().EpochAt(offset - 1); p.isCurrent() {
		p.advance(offset, epoch, offset)
	}
}

// continueAt takes over an earlier leader's position, if the log has the same records up to there.
func (p *progress) continueAt(earlier inherited) bool {
	// A rebuild may have kept the local log because the tail has lost an object.
	if earlier.leaderEpoch < p.Partition.BucketPath().RebuiltIn() {
		return false
	}

	l := p.Log()
	if earlier.offset == 0 || earlier.offset > l.End() || earlier.lastEpoch < 0 ||
		l.EpochAt(earlier.offset-1) != earlier.lastEpoch {
		return false
	}
	p.advance(earlier.offset, earlier.lastEpoch, earlier.offset)

	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.marks) == 0 || earlier.offset < p.mu.marks[0].offset {
		p.mu.marks = slices.Insert(p.mu.marks, 0, mark{earlier.offset, earlier.behindSince})
	}
	return true
}

// continueRebuild begins behind the records that this epoch's rebuild has read from the bucket. The sweeper keeps their
// slices until segments cover them, whoever has shipped them.
func (p *progress) continueRebuild() {
	r := p.Partition.BucketPath()
	if r.RebuiltIn() != p.epoch {
		return
	}

	end := r.RebuiltEnd()
	p.skipTo(end)
	if end > 0 || p.Log().Size() == 0 {
		p.setLocated()
	}
}

func (p *progress) isLocated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.located
}

func (p *progress) setLocated() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.located = true
}

func (p *progress) mark(m mark) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.marks = addMark(p.mu.marks, m, p.mu.shipped.offset)
}

// addMark appends m, and drops the marks that say least about the records from shipped on.
func addMark(marks []mark, m mark, shipped int64) []mark {
	marks = append(slices.DeleteFunc(marks, func(old mark) bool { return old.offset >= m.offset }), m)
	for len(marks) > 1 && marks[1].offset <= shipped {
		marks = slices.Delete(marks, 0, 1)
	}
	if len(marks) <= maxMarks {
		return marks
	}

	// Without mark i, ages are too high by up to this factor.
	loss := func(i int) float64 {
		return float64(m.at.Sub(marks[i-1].at)) / float64(m.at.Sub(marks[i+1].at)+1)
	}
	least := 1
	for i := 2; i < len(marks)-1; i++ {
		if loss(i) < loss(least) {
			least = i
		}
	}
	return slices.Delete(marks, least, least+1)
}

// behindSince returns since when the oldest record that the bucket lacks has waited. Timestamps of
// records do not tell: clients choose them.
func (p *progress) behindSince(now time.Time) (since time.Time) {
	p.mu.Lock()
	offset := p.mu.shipped.offset
	for _, m := range p.mu.marks {
		if m.offset <= offset {
			since = m.at
		}
	}
	known := !since.IsZero()
	if !known && len(p.mu.marks) > 0 {
		now = p.mu.marks[0].at
	}
	p.mu.Unlock()
	if known {
		return since
	}

	// The record is older than this leadership, and at least as old as the last write to its file.
	for _, s := range p.Log().Segments() {
		if s.EndOffset > offset && !s.Modified.IsZero() && s.Modified.Before(now) {
			return s.Modified
		}
	}
	return now
}

// limitCleaner keeps compaction below what is shipped, or lets it go. A compacted slice could lack a
// tombstone, or a value whose successor never reaches the bucket.
func (p *progress) limitCleaner(hold bool) {
	limit := int64(math.MaxInt64)
	if hold {
		limit = p.inheritable().offset
	}
	p.Log().LimitCompaction(limit)
}
