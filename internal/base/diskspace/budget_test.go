package diskspace

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/base/vfs"
)

// TestTheCapCountsAllFiles: records are refused at the cap, and what helps to free space is not.
func TestTheCapCountsAllFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "other"), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	b := New(dir, 4<<20, jobs.NewSignal())
	b.Register()
	defer Unregister(dir)
	b.Measure(0, func() int64 { return 0 }, time.Now())
	write := func(path string, n int64) error {
		return b.Admit(vfs.Op{Kind: vfs.Write, Path: path, Data: make([]byte, n)})
	}

	total, usable := Space(dir)
	if total != 15<<18 || usable > 11<<18 || usable < 10<<18 {
		t.Fatalf("%d of %d bytes are free", usable, total)
	}
	if err := write("0.log", usable); err != nil || len(b.Wake()) != 1 {
		t.Errorf("%v, and %d wake-ups", err, len(b.Wake()))
	}
	if err := write("0.log", 100); !errors.Is(err, syscall.EDQUOT) {
		t.Errorf("beyond the cap: %v", err)
	}
	if err := errors.Join(write("0.log", markerBytes), write("0.snapshot", 100)); err != nil {
		t.Error(err)
	}
}

func TestCharge(t *testing.T) {
	t.Parallel()
	b, now := New("", -1, nil), time.Now()
	for i, c := range []struct {
		rate        int64
		bytes       int
		after, want time.Duration
	}{{0, 100, 0, 0}, {100, 100, 0, time.Second}, {100, 100, 0, 2 * time.Second}, {100, 1e6, 0, maxPause},
		{100, 100, maxPause, time.Second}, {0, 100, 0, 0}} {
		b.SetStatus(Status{Rate: c.rate})
		now = now.Add(c.after)
		if got := b.Charge(c.bytes, now); got != c.want {
			t.Errorf("step %d: a pause of %v, want %v", i, got, c.want)
		}
	}
}
