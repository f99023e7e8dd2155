package testcluster

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"varve/internal/test/testwait"
)

// Freeze stops a process and waits until each of its threads stands still, or waits for the disk.
func Freeze(t testing.TB, pid int) {
	t.Helper()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	awaitStopped(t, pid)
}

// awaitStopped must follow a SIGSTOP. One thread takes the signal, and until that one gets a core, the others go on
// serving requests. Only Linux shows the states of threads.
func awaitStopped(t testing.TB, pid int) {
	t.Helper()
	if runtime.GOOS != "linux" {
		return
	}
	if err := testwait.Retry(patience, time.Millisecond, func() error { return checkStopped(pid) }); err != nil {
		t.Fatal(err)
	}
}

func checkStopped(pid int) error {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil || len(threads) == 0 {
		return fmt.Errorf("no threads: %v", err)
	}

	for _, path := range threads {
		text, err := os.ReadFile(path)
		// The state follows the name in brackets: T is stopped, D waits for the disk.
		if err == nil && !strings.Contains(string(text), ") T ") && !strings.Contains(string(text), ") D ") {
			return fmt.Errorf("a thread runs: %s", text)
		}
	}
	return nil
}
