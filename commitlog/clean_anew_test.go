package commitlog

import (
	"errors"
	"strings"
	"testing"
	"time"

	"varve/internal/base/vfs"
)

// TestCompactionOfALogBegunAnew: a log is begun anew when it has been found dirty, before the pass
// begins or in its first moment. What comes into it does not count as compacted.
func TestCompactionOfALogBegunAnew(t *testing.T) {
	var onCreate func()
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Create && strings.HasSuffix(op.Path, logSuffix) && onCreate != nil {
			onCreate()
		}
		return nil
	})
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk}), "topic-0", compacted())
	fill := func() Dirty {
		t.Helper()
		for range 60 {
			mustAppend(t, l, plain(5, 1), 1)
		}
		clean(t, l, time.Now(), 1<<20)
		d := l.Dirty(l.End(), time.Now())
		if d.From == 0 {
			t.Fatal("nothing was compacted")
		}
		return d
	}

	dirty := fill()
	if err := l.Reset(0, nil, nil); err != nil {
		t.Fatal(err)
	}
	if done, err := l.Clean(dirty, CleanOptions{Now: time.Now(), MapBytes: 1 << 20}); err != nil ||
		l.Compacted() != 0 {
		t.Errorf("%+v, %v; compacted up to %d", done, err, l.Compacted())
	}

	dirty = fill()
	pass := &cleanPass{l: l, done: Cleaned{From: dirty.From}, upTo: dirty.From}
	onCreate = func() { pass.since = l.generation() }
	if err := l.Reset(0, nil, nil); err != nil {
		t.Fatal(err)
	}
	if err := pass.conclude(); !errors.Is(err, errChanged) || l.Compacted() != 0 {
		t.Errorf("%v; compacted up to %d", err, l.Compacted())
	}
}
