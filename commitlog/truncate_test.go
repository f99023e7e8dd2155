package commitlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"varve/internal/base/vfs"
)

// smallDisk is a disk with little room for files that are not a .log.
type smallDisk struct {
	mu   sync.Mutex
	free int  // bytes
	held int  // by room.tmp
	busy bool // others take what is free when a segment goes
}

func (d *smallDisk) hook(op vfs.Op) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	room := filepath.Base(op.Path) == "room.tmp"
	switch {
	case op.Kind == vfs.Write && !strings.HasSuffix(op.Path, logSuffix):
		if len(op.Data) > d.free {
			return syscall.ENOSPC
		}
		d.free -= len(op.Data)
		if room {
			d.held = len(op.Data)
		}
	case op.Kind == vfs.Remove && room:
		d.free += d.held
		d.held = 0
	case d.busy && op.Kind == vfs.Rename && strings.HasSuffix(op.To, logSuffix+deletedSuffix):
		d.free = 0 // other logs are faster
	}
	return nil
}

// TestALogBegunAnewHasRoom: the directory has a long cleaner-offset-checkpoint, which is written
// when a compacted log is begun anew. The disk has room for it, or the old log stays. Nobody else
// takes the room while the old segments go.
func TestALogBegunAnewHasRoom(t *testing.T) {
	disk := &smallDisk{free: 1 << 30}
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: vfs.Hooked(disk.hook)})
	l := openLog(t, d, "topic-0", compacted())
	for range 60 {
		mustAppend(t, l, plain(5, 1), 1)
	}
	clean(t, l, time.Now(), 1<<20)
	if err := d.writeCheckpoints(); err != nil {
		t.Fatal(err)
	}
	d.checkpoints.Lock()
	for i := range 3000 {
		d.listed.compacted[fmt.Sprint("another-", i)] = 1000
	}
	d.checkpoints.Unlock()

	leave := func(free int) {
		disk.mu.Lock()
		defer disk.mu.Unlock()
		disk.free = free
		disk.busy = true
	}
	leave(40_000)
	if err := l.Reset(0, nil, nil); !errors.Is(err, syscall.ENOSPC) || l.End() != 300 || d.Failure() != nil {
		t.Fatalf("%v; the log ends at %d; %v", err, l.End(), d.Failure())
	}
	leave(100_000)
	if err := l.Reset(0, nil, nil); err != nil || l.End() != 0 || l.Compacted() != 0 || d.Failure() != nil {
		t.Errorf("%v; the log ends at %d and is compacted up to %d; %v", err, l.End(), l.Compacted(), d.Failure())
	}
}
