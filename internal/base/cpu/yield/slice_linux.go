package yield

import (
	"time"

	"golang.org/x/sys/unix"
)

// setSlice sets the time slice of the calling thread; 0: the default. It keeps the policy and the nice value.
func setSlice(slice time.Duration) {
	attr, err := unix.SchedGetAttr(0, 0)
	if err != nil || attr.Policy != unix.SCHED_NORMAL {
		return
	}
	attr.Runtime = uint64(slice)
	_ = unix.SchedSetAttr(0, attr, 0) // it is only a hint
}
