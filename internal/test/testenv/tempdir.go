package testenv

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

const (
	dirPattern = "varve-test-%d-" // with the id of the process
	memory     = "/dev/shm"
	minMemory  = 4 << 30 // free bytes; the tests of several packages run at once
)

// disk is the temporary directory that the process was given.
var disk = os.TempDir()

// Dir returns a temporary directory of this process. It is in memory where there is room, so that
// a sync costs nothing, except for benchmarks and end-to-end tests. Main removes it; without Main,
// or after a crash, the next test process does.
func Dir() string { return processDir() }

var processDir = sync.OnceValue(func() string {
	parent := disk
	var fs syscall.Statfs_t
	if bench := flag.Lookup("test.bench"); !endToEnd && bench != nil && bench.Value.String() == "" &&
		syscall.Statfs(memory, &fs) == nil && fs.Bavail*uint64(fs.Bsize) >= minMemory {
		parent = memory
	}

	entries, _ := os.ReadDir(parent) // MkdirTemp reports what is wrong with parent
	for _, e := range entries {
		var pid int
		if _, err := fmt.Sscanf(e.Name(), dirPattern, &pid); err == nil && syscall.Kill(pid, 0) == syscall.ESRCH {
			_ = os.RemoveAll(filepath.Join(parent, e.Name())) // another user's, or still in use
		}
	}

	dir, err := os.MkdirTemp(parent, fmt.Sprintf(dirPattern, os.Getpid()))
	if err == nil {
		err = os.Chmod(dir, 0o711) // Postgres may have to run as another user
	}
	if err != nil {
		panic(err)
	}
	return dir
})

// DiskDir is t.TempDir for tests of what only a real file system does.
func DiskDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp(disk, "varve-disk-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// A Runner runs the tests of a package and returns the exit code. goleak.VerifyTestMain takes one.
type Runner func() int

// Run calls r.
func (r Runner) Run() int { return r() }

// Main wraps the tests of a package, for TestMain: t.TempDir is below Dir while they run.
func Main(m interface{ Run() int }) Runner {
	return func() int {
		flag.Parse()
		defer os.RemoveAll(Dir())
		if !endToEnd {
			os.Setenv("TMPDIR", Dir())
		}
		return m.Run()
	}
}
