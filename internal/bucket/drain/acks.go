package drain

import "sync/atomic"

// LeaderAcks tracks what a partition has acknowledged with acks=1. It is safe for concurrent use. It has functions
// instead of methods, which would become part of the frozen API of the type that embeds it.
type LeaderAcks struct {
	end     atomic.Int64
	stopped atomic.Bool
}

// A Leader is a type that embeds LeaderAcks.
type Leader interface{ acks() *LeaderAcks }

func (a *LeaderAcks) acks() *LeaderAcks { return a }

// TryAck reports whether l may acknowledge the offsets below end without its followers, and records that it does.
func TryAck(l Leader, end int64) bool {
	a := l.acks()
	for old := a.end.Load(); old < end && !a.stopped.Load() && !a.end.CompareAndSwap(old, end); {
		old = a.end.Load()
	}
	return !a.stopped.Load()
}

// StopAcks makes TryAck fail from now on, and returns an offset that no successful call has exceeded.
func StopAcks(l Leader) int64 {
	l.acks().stopped.Store(true)
	return l.acks().end.Load()
}
