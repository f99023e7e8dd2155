package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// openSyscallCounters starts to count the system calls of process pid: one counter for each of its threads, which
// includes the threads that this one starts. It needs root. The caller closes the counters.
func openSyscallCounters(pid int) (counters []*os.File, err error) {
	id, err := syscallTracepoint()
	if err != nil {
		return nil, fmt.Errorf("finding the tracepoint: %w", err)
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return nil, err
	}

	attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id, Bits: unix.PerfBitInherit}
	attr.Size = uint32(unsafe.Sizeof(attr))
	for _, thread := range threads {
		tid, _ := strconv.Atoi(thread.Name()) // the names are numbers
		fd, err := unix.PerfEventOpen(&attr, tid, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
		if errors.Is(err, unix.ESRCH) { // it has just ended
			continue
		}
		if err != nil {
			closeFiles(counters)
			return nil, fmt.Errorf("perf_event_open: %w", err)
		}
		counters = append(counters, os.NewFile(uintptr(fd), "counter"))
	}
	return counters, nil
}

// syscallTracepoint returns the id of the tracepoint that every system call passes. Few machines have tracefs
// mounted, so it uses a mount that is attached nowhere, and ends with its descriptor.
func syscallTracepoint() (uint64, error) {
	config, err := unix.Fsopen("tracefs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, err
	}
	defer unix.Close(config)
	if err := unix.FsconfigCreate(config); err != nil {
		return 0, err
	}
	root, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
	if err != nil {
		return 0, err
	}
	defer unix.Close(root)

	id, err := os.ReadFile(fmt.Sprintf("/proc/self/fd/%d/events/raw_syscalls/sys_enter/id", root))
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(string(id)), 10, 64)
}

// readSyscallCounters returns their sum.
func readSyscallCounters(counters []*os.File) (sum float64, err error) {
	for _, counter := range counters {
		var count [8]byte
		if _, err := counter.Read(count[:]); err != nil {
			return 0, err
		}
		sum += float64(binary.NativeEndian.Uint64(count[:]))
	}
	return sum, nil
}
