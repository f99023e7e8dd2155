package cpu

import (
	"runtime"
	"sync/atomic"
	"time"
)

// A Timer adds up the CPU time of some work, without its waits. It counts only on Linux, and is safe for concurrent
// use.
type Timer struct{ total atomic.Int64 }

// Time calls work, and counts what it takes on the calling goroutine.
func (t *Timer) Time(work func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	before := threadTime()
	work()
	t.total.Add(int64(threadTime() - before))
}

// Total returns the time of all work that has ended.
func (t *Timer) Total() time.Duration { return time.Duration(t.total.Load()) }
