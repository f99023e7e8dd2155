package replica

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/vfs"
)

// TestADiskThatHangsHoldsUpNoOtherHighWatermark: a partition that cannot save its own acknowledges
// nothing.
func TestADiskThatHangsHoldsUpNoOtherHighWatermark(t *testing.T) {
	var hung atomic.Pointer[string]
	reached := make(chan struct{})
	release := make(chan struct{})
	disks := vfs.Hooked(func(op vfs.Op) error {
		if path := hung.Load(); path != nil && strings.HasPrefix(op.Path, *path) && hung.CompareAndSwap(path, nil) {
			close(reached)
			<-release
		}
		return nil
	})
	dirs := make([]*commitlog.Dir, 2)
	for i := range dirs {
		var err error
		dirs[i], err = commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
			FS: disks})
		if err != nil {
			t.Fatal(err)
		}
		defer dirs[i].Close()
	}

	m := configured(t, map[string]string{"replica.high.watermark.checkpoint.interval.ms": "3600000"},
		Config{Store: &ledger{}, Dirs: dirs})
	id := uuid.New()
	defer m.Close()
	defer close(release)
	m.Apply(image(id, 0, uuid.Nil, nil))
	p := leading(t, m, id, 0)

	other := dirs[0]
	if p.dir() == other {
		other = dirs[1]
	}
	path := filepath.Join(other.Path(), "replication-offset-checkpoint")
	hung.Store(&path)
	go m.marks.save(other)
	<-reached

	saved := make(chan struct{})
	go func() {
		defer close(saved)
		m.marks.saveOf(p)
	}()
	select {
	case <-saved:
	case <-time.After(10 * time.Second):
		t.Error("the high watermark is not saved while another disk hangs")
	}
}
