package ship

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"varve/internal/bucket/drain"
	"varve/replica"
)

// drainWait is how long one call of Drain waits for the bucket. PUTs go on after it.
const drainWait = time.Second

var (
	errEvicted = errors.New("the bucket belongs to another cluster")
	errBehind  = errors.New("the bucket has not stored the last records")
)

// Drain ships the led logs up to their ends, since acks=1 acknowledges records above the high watermark,
// and says how far each has come. The jobs must have ended.
func (s *Shipper) Drain(ctx context.Context) drain.Results {
	s.draining.Store(true)
	soon, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	_ = s.locate(soon, s.observe()) // without it, some records are shipped twice

	// A leader that stops at the same time reports last after its handover. What it has shipped needs no segment, for
	// which an open transaction would have to end first.
	if behind := slices.DeleteFunc(s.observe(), func(p *progress) bool {
		return p.shipped().offset >= p.Log().Thinned()
	}); len(behind) > 0 {
		earlier, _ := s.inherit(soon) // the next call asks again
		for _, p := range behind {
			p.continueAt(earlier[p.Key()])
		}
	}

	ctx, cancel = context.WithTimeout(ctx, drainWait)
	defer cancel()
	_ = s.Flush(ctx) // the positions tell, for each partition

	results := drain.Results{}
	for _, p := range s.observe() {
		o := p.Offsets()
		r := drain.Result{LeaderEpoch: p.epoch, End: o.End, HighWatermark: o.HighWatermark}
		switch unreadable := p.unreadable.Load(); {
		case p.shipped().offset >= o.End:
		case s.Ownership.Evicted():
			r.Err, r.Permanent = errEvicted, true
		case unreadable != nil:
			r.Err, r.Permanent = *unreadable, true
		default:
			r.Err = cmp.Or(s.Tail.Failure(), errBehind)
		}
		results[p.Key()] = r
	}
	return results
}

// NeedSegments returns the led partitions whose missing records no tail object can carry: tails are off, or
// compaction has touched them.
func (s *Shipper) NeedSegments() (need []*replica.Partition) {
	off := s.interval() == 0
	for _, p := range s.observe() {
		if at := p.shipped().offset; at < p.Log().End() && (off || at < p.Log().Thinned()) {
			need = append(need, p.Partition)
		}
	}
	return need
}

// Force has tail objects shipped although varve.tail.interval.ms is 0. Only they can carry open transactions.
func (s *Shipper) Force() { s.forced.Store(true) }
