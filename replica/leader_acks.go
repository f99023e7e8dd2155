package replica

import "sync/atomic"

// leaderAcks tracks what a partition has acknowledged with acks=1. It is safe for concurrent use.
type leaderAcks struct {
	end     atomic.Int64
	stopped atomic.Bool
}

// try reports whether the leader may acknowledge the offsets below end without its followers, and records that it does.
func (a *leaderAcks) try(end int64) bool {
	for old := a.end.Load(); old < end && !a.stopped.Load() && !a.end.CompareAndSwap(old, end); {
		old = a.end.Load()
	}

	// This comes last: either StopLeaderAcks sees end, or the records are not acknowledged.
	return !a.stopped.Load()
}

// StopLeaderAcks has acks=1 wait for the high watermark from now on. All that p has acknowledged without its
// followers lies below end.
func (p *Partition) StopLeaderAcks() (end int64) {
	p.acks.stopped.Store(true)
	return p.acks.end.Load()
}
