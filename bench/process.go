package main

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// cpuSeconds is the user and system time that process pid has used, from /proc/PID/stat (fields 14
// and 15, in 1/100 s).
func cpuSeconds(pid int) float64 { return statSeconds(pid, 14) }

// reapedSeconds is cpuSeconds of the children of process pid that have ended (fields 16 and 17).
func reapedSeconds(pid int) float64 { return statSeconds(pid, 16) }

// statSeconds adds a field of /proc/PID/stat and the next one. The first field has number 1.
func statSeconds(pid, field int) float64 {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}

	// The program's name may hold spaces and brackets, so fields are counted from its end.
	fields := strings.Fields(string(raw[strings.LastIndexByte(string(raw), ')')+1:]))
	user, _ := strconv.ParseFloat(fields[field-3], 64)
	system, _ := strconv.ParseFloat(fields[field-2], 64)
	return (user + system) / 100
}

// family is a process and all that descend from it: what runs a Postgres of its own, and its
// backends.
func family(pid int) []int {
	children := map[int][]int{}
	stats, _ := filepath.Glob("/proc/[0-9]*/stat") // only a bad pattern fails
	for _, path := range stats {
		raw, err := os.ReadFile(path)
		if err != nil {
			continue // it has just ended
		}
		fields := strings.Fields(string(raw[strings.LastIndexByte(string(raw), ')')+1:]))
		parent, _ := strconv.Atoi(fields[1])
		child, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		children[parent] = append(children[parent], child)
	}

	// The list grows while it is walked, by one generation after the other.
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i]]...)
	}
	return all
}

// familySeconds is cpuSeconds of a process and of all that descend from it, including those that have ended.
func familySeconds(pid int) (sum float64) {
	for _, member := range family(pid) {
		sum += cpuSeconds(member) + reapedSeconds(member)
	}
	return sum
}

// endOnSignal waits for Ctrl-C or SIGTERM, and then ends the program and all that it started, of
// which Kafka's processes are no children.
func endOnSignal(base string) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	got := <-signals
	for killUnder(base) > 0 { // until the other goroutines start no more
	}
	_ = unmountUnder(base)
	_, _ = os.RemoveAll(base), os.RemoveAll(bucketsOf(base))
	fmt.Fprintln(os.Stderr, "bench: ended:", got)
	os.Exit(1)
}

// killUnder kills the processes whose command line names a path below dir, and returns how many it
// found.
func killUnder(dir string) (found int) {
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline") // only a bad pattern fails
	for _, path := range lines {
		line, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(line), dir+"/") {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil &&
			syscall.Kill(pid, syscall.SIGKILL) == nil {
			found++
		}
	}
	return found
}

// rssMB is the resident memory of process pid in MB (10^6 bytes).
func rssMB(pid int) float64 { return statusMB(pid, "VmRSS:") }

// peakMB is the highest rssMB that process pid has had.
func peakMB(pid int) float64 { return statusMB(pid, "VmHWM:") }

// statusMB reads a line of /proc/PID/status.
func statusMB(pid int, name string) float64 {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(raw)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			kb, _ := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			return kb * 1024 / 1e6
		}
	}
	return 0
}

// pretouch makes the machine's free pages real before a run: a virtual machine that gave its free
// memory back pays several times more for the first use of a page, and the system that runs first
// would look slow. Nor does a run begin before the disk has what the last one left to it.
func pretouch(dir string, bytes int64) error {
	defer syscall.Sync()
	path := filepath.Join(dir, "pretouch")
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	defer f.Close()
	block := make([]byte, 1<<20)
	for written := int64(0); written < bytes; written += int64(len(block)) {
		if _, err := f.Write(block); err != nil {
			return err
		}
	}
	return nil
}

// sample measures a stretch of work of processes: wall time and their CPU together.
type sample struct {
	pids  []int
	start time.Time
	cpu   float64
}

func begin(pids ...int) sample { return sample{pids, time.Now(), cpuTogether(pids)} }

// end returns the seconds of wall time and of CPU since begin.
func (s sample) end() (wall, cpu float64) {
	return time.Since(s.start).Seconds(), cpuTogether(s.pids) - s.cpu
}

func cpuTogether(pids []int) (sum float64) {
	for _, pid := range pids {
		sum += cpuSeconds(pid)
	}
	return sum
}

// readsAndWrites returns how many system calls of these two kinds the processes have made.
func readsAndWrites(pids []int) (calls float64, ok bool) {
	for _, pid := range pids {
		for _, name := range []string{"syscr", "syscw"} {
			n, err := strconv.ParseFloat(procValue(fmt.Sprintf("%d/io", pid), name+`: (\d+)`), 64)
			if err != nil {
				return 0, false
			}
			calls += n
		}
	}
	return calls, true
}
