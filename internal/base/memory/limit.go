package memory

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	unlimited = int64(math.MaxInt64)
	// fallbackLimit stands for the memory of a machine without /proc.
	fallbackLimit = 4 << 30
	// runtimePercent of the limit are for Go's runtime. The rest is for the program's code, and for
	// what is allocated while the collector runs.
	runtimePercent = 80
)

// Limit returns how many bytes this process may use: the least of GOMEMLIMIT, the limits of its
// cgroups, and the machine's memory. The first call has the garbage collector stay below that.
func Limit() int64 { return processLimit() }

var processLimit = sync.OnceValue(func() int64 {
	limit := min(debug.SetMemoryLimit(-1), systemLimit(os.DirFS("/")))
	if limit == unlimited {
		return fallbackLimit
	}
	debug.SetMemoryLimit(limit / 100 * runtimePercent)
	return limit
})

// systemLimit returns the least limit that Linux shows below root. A missing file sets none.
func systemLimit(root fs.FS) int64 {
	limit := unlimited
	var kib int64
	if _, err := fmt.Sscanf(readText(root, "proc/meminfo"), "MemTotal: %d kB", &kib); err == nil {
		limit = kib << 10
	}

	for line := range strings.Lines(readText(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // id, controllers, path
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			limit = min(limit, cgroupLimit(root, "sys/fs/cgroup", fields[2], "memory.max"),
				cgroupLimit(root, "sys/fs/cgroup", fields[2], "memory.high"))
		case slices.Contains(strings.Split(fields[1], ","), "memory"):
			limit = min(limit, cgroupLimit(root, "sys/fs/cgroup/memory", fields[2], "memory.limit_in_bytes"))
		}
	}
	return limit
}

// cgroupLimit returns the least value of a file in a group and its ancestors. That includes the
// mount point, where a container finds its own group whatever its path is on the host.
func cgroupLimit(root fs.FS, mount, group, file string) int64 {
	limit := unlimited
	for group = path.Join("/", group); ; group = path.Dir(group) {
		if n, err := strconv.ParseInt(readText(root, path.Join(mount, group, file)), 10, 64); err == nil && n > 0 {
			limit = min(limit, n)
		}
		if group == "/" {
			return limit
		}
	}
}

func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}
