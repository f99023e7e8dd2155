// Package yield lets requests interrupt background work that occupies a core.
//
// A thread that wakes has to wait until the running one has used up its time slice, unless its own slice is shorter.
// So background work asks for a long slice, which Linux grants from 6.12 on. Unlike a lower priority, that needs no
// privilege to undo, and leaves the work its share of the CPU: it cannot starve while it holds a lock.
package yield

import (
	"runtime"
	"time"
)

// backgroundSlice is several times the kernel's default of up to 3 ms.
const backgroundSlice = 10 * time.Millisecond

// During calls work on a thread that gives way to those that wake. That takes some system calls, so work should
// compute for a millisecond or more. Where the kernel lacks or refuses the means, it just calls work.
func During(work func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	setSlice(backgroundSlice)
	defer setSlice(0)
	work()
}
