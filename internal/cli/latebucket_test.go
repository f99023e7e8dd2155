package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/uuid"

	"varve/internal/broker"
	"varve/internal/test/testpg"
)

// TestNoDiskCache: who gives the tier's cache no bytes gets back those that it had.
func TestNoDiskCache(t *testing.T) {
	useProcesses(t)
	dir := t.TempDir()
	left := filepath.Join(dir, "log", broker.CacheDir, uuid.NewString()+"-0.chunk")
	err := errors.Join(os.MkdirAll(filepath.Dir(left), 0o755), os.WriteFile(left, []byte("old"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	t.Setenv("VARVE_TIER_CACHE_BYTES", "0")
	p := startProgram(t, brokerArguments(t, dir, testpg.URL(t))...)
	p.await(t, "ready ")
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if err := p.end(t); err != nil {
		t.Errorf("%v\n%s", err, p.said())
	}
	if _, err := os.Stat(left); !errors.Is(err, fs.ErrNotExist) {
		t.Error("the old cache is still there:", err)
	}
}
