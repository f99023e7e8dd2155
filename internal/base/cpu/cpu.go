// Package cpu keeps background work from delaying requests.
//
// Go has no priorities. While all of its GOMAXPROCS processors are busy, it polls the network only every 10 ms, and a
// request waits for that long at each goroutine that it passes. The kernel, in contrast, soon runs a thread that wakes.
package cpu

import (
	"os"
	"runtime"
)

// spareProcs serve requests while tail shipping and the garbage collector run beside other background work.
const spareProcs = 2

var cores = runtime.GOMAXPROCS(0)

// Cores returns how many cores the process had at its start. Use it instead of GOMAXPROCS, which may be higher.
func Cores() int { return cores }

// BackgroundCores returns how many cores one kind of background work may keep busy.
func BackgroundCores() int { return max(cores/2, 1) }

// AddSpareProcs raises GOMAXPROCS above the number of cores, unless the user has set it, or a CPU quota has lowered it:
// the kernel pauses a process that exceeds its quota.
func AddSpareProcs() {
	if os.Getenv("GOMAXPROCS") == "" && cores == runtime.NumCPU() {
		runtime.GOMAXPROCS(cores + spareProcs)
	}
}
