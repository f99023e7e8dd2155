package cpu

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// statTick is the unit of /proc/stat, on every architecture that Go supports.
const statTick = 10 * time.Millisecond

// Usage has the kernel's counters of the CPU that a process may use. The zero value says that nothing is known.
type Usage struct {
	// Cores is on how many CPUs the process may run, by its affinity and its cpuset. 0: not known.
	Cores int
	// Idle is for how long these have had nothing to run, added up.
	Idle   time.Duration
	Quotas []Quota
}

// A Quota is the CPU limit of a cgroup that the process is in, and what all of its members have made of it.
type Quota struct {
	Group string // its directory
	Cores float64
	Used  time.Duration
	// Throttled is the length of the periods in which the quota ran out.
	Throttled time.Duration
}

// ReadUsage returns the Usage of this process. It leaves out what it cannot read, which is everything but on Linux.
func ReadUsage() Usage { return readUsage(os.DirFS("/")) }

func readUsage(root fs.FS) Usage {
	var u Usage
	u.Cores, u.Idle = readIdle(root)

	for line := range strings.Lines(readText(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // id, controllers, path
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			u.Quotas = append(u.Quotas, readQuotas(root, fields[2], readQuotaV2)...)
		case slices.Contains(strings.Split(fields[1], ","), "cpu"):
			u.Quotas = append(u.Quotas, readQuotas(root, fields[2], readQuotaV1)...)
		}
	}
	return u
}

// readIdle returns the Cores and Idle of a Usage.
func readIdle(root fs.FS) (cores int, idle time.Duration) {
	allowed := valueOf(readText(root, "proc/self/status"), "Cpus_allowed_list:")
	for line := range strings.Lines(readText(root, "proc/stat")) {
		if !strings.HasPrefix(line, "cpu") || strings.HasPrefix(line, "cpu ") { // the latter is the sum
			continue
		}

		var id int
		var user, nice, system, idleTicks, ioWait int64
		_, err := fmt.Sscanf(line, "cpu%d %d %d %d %d %d", &id, &user, &nice, &system, &idleTicks, &ioWait)
		// Sandboxes show zeros, which would look like CPUs that never rest.
		if err != nil || user+system+idleTicks == 0 || !listsCPU(allowed, id) {
			continue
		}
		cores++
		idle += time.Duration(idleTicks+ioWait) * statTick
	}
	return cores, idle
}

// listsCPU reports whether a list such as "0-3,8" has id. An empty list has all.
func listsCPU(list string, id int) bool {
	for span := range strings.SplitSeq(list, ",") {
		first, last, isRange := strings.Cut(span, "-")
		if !isRange {
			last = first
		}
		if number(first) <= int64(id) && int64(id) <= number(last) {
			return true
		}
	}
	return list == ""
}

// readQuotas returns the quotas of a group and its ancestors. That includes the mount point, where a container finds
// its own group whatever its path is on the host.
func readQuotas(root fs.FS, group string, read func(fs.FS, string) (Quota, bool)) (quotas []Quota) {
	for group = path.Join("/", group); ; group = path.Dir(group) {
		quota, ok := read(root, group)
		if ok {
			quotas = append(quotas, quota)
		}
		if group == "/" {
			return quotas
		}
	}
}

// readQuotaV2 returns the quota of a group of cgroup v2, if it has one.
func readQuotaV2(root fs.FS, group string) (Quota, bool) {
	dir := path.Join("sys/fs/cgroup", group)
	var limit, period int64 // µs
	_, err := fmt.Sscan(readText(root, dir+"/cpu.max"), &limit, &period)
	if err != nil || limit <= 0 || period <= 0 { // the limit may be "max"
		return Quota{}, false
	}

	stat := readText(root, dir+"/cpu.stat")
	return Quota{Group: dir, Cores: float64(limit) / float64(period),
		Used:      time.Duration(number(valueOf(stat, "usage_usec"))) * time.Microsecond,
		Throttled: throttledPeriods(stat, period)}, true
}

// readQuotaV1 returns the quota of a group of cgroup v1, if it has one.
func readQuotaV1(root fs.FS, group string) (Quota, bool) {
	dir := path.Join("sys/fs/cgroup/cpu", group)
	limit := number(readText(root, dir+"/cpu.cfs_quota_us")) // -1: none
	period := number(readText(root, dir+"/cpu.cfs_period_us"))
	if limit <= 0 || period <= 0 {
		return Quota{}, false
	}

	return Quota{Group: dir, Cores: float64(limit) / float64(period),
		Used:      time.Duration(number(readText(root, path.Join("sys/fs/cgroup/cpuacct", group, "cpuacct.usage")))),
		Throttled: throttledPeriods(readText(root, dir+"/cpu.stat"), period)}, true
}

// throttledPeriods returns Quota.Throttled from the text of cpu.stat.
func throttledPeriods(stat string, periodMicros int64) time.Duration {
	return time.Duration(number(valueOf(stat, "nr_throttled"))*periodMicros) * time.Microsecond
}

// valueOf returns the second word of the line of text whose first is key, or "".
func valueOf(text, key string) string {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 2 && words[0] == key {
			return words[1]
		}
	}
	return ""
}

// number returns 0 for text that is no number.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// readText returns "" for a file that cannot be read.
func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}
