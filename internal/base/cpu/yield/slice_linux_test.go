package yield

import (
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyTheWorkHasALongSlice(t *testing.T) {
	t.Parallel()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	slice := func() time.Duration {
		attr, err := unix.SchedGetAttr(0, 0)
		if err != nil || attr.Policy != unix.SCHED_NORMAL || attr.Runtime == 0 {
			t.Skipf("threads have no slices of their own here: %+v, %v", attr, err)
		}
		return time.Duration(attr.Runtime)
	}

	before := slice()
	var during time.Duration
	During(func() { during = slice() })
	if after := slice(); during != backgroundSlice || after != before {
		t.Errorf("the slice is %v, then %v, then %v", before, during, after)
	}
}
