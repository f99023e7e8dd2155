package disks

import (
	"path/filepath"
	"syscall"
	"testing"

	"varve/internal/base/vfs"
)

func TestFullDetector(t *testing.T) {
	t.Parallel()
	var usable int64
	var refusal error
	d := &fullDetector{path: t.TempDir(), fs: vfs.Hooked(func(vfs.Op) error { return refusal }),
		space: func(string) (int64, int64) { return 1 << 30, usable }}
	for i, step := range []struct {
		usable  int64
		refusal error
		full    bool
	}{
		{0, nil, false}, {resumeBytes, nil, false}, // only for a moment
		{fullBytes, nil, false}, {fullBytes, nil, false},
		{0, nil, false}, {0, nil, true}, {fullBytes, nil, true}, {resumeBytes, nil, false},
		{1 << 29, syscall.EDQUOT, false}, {1 << 29, syscall.EDQUOT, true}, {1 << 29, nil, false},
	} {
		usable, refusal = step.usable, step.refusal
		_ = d.fs.Another().Mkdir(filepath.Join(d.path, "t-0"))
		if d.check(); d.isFull() != step.full {
			t.Fatalf("step %d: full is %v", i, d.isFull())
		}
	}
}
