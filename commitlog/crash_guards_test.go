package commitlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"varve/internal/base/vfs"
)

// TestATruncationDoesNotWaitForTheSyncer: the cut is on the disk when TruncateTo returns. Otherwise
// a crash could bring the old records back.
func TestATruncationDoesNotWaitForTheSyncer(t *testing.T) {
	began := make(chan struct{})
	release := make(chan struct{})
	defer close(release)
	var held atomic.Bool
	var syncs atomic.Int32
	disk := vfs.Hooked(func(op vfs.Op) error {
		switch {
		case op.Kind != vfs.Sync:
		case strings.HasSuffix(op.Path, "topic-0/00000000000000000000.log"):
			syncs.Add(1)
		case strings.HasSuffix(op.Path, "busy-0/00000000000000000000.log") && !held.Swap(true):
			close(began)
			<-release
		}
		return nil
	})
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(4, 1), 1)
	mustAppend(t, l, plain(6, 1), 1)
	waitDurable(t, l)

	mustAppend(t, openLog(t, d, "busy-0", DefaultConfig()), plain(1, 1), 1)
	<-began // the syncer is at work elsewhere
	before := syncs.Load()
	if err := l.TruncateTo(4); err != nil || syncs.Load() == before {
		t.Errorf("the segment was cut, and not synced: %v", err)
	}
}

// TestACleanEndCountsOnce: a directory that is in use has no marker of a clean end. After a crash
// the next start would take its logs for whole.
func TestACleanEndCountsOnce(t *testing.T) {
	path := t.TempDir()
	closeDir(t, openDir(t, path, DirOptions{NodeID: 1}))
	d := openDir(t, path, DirOptions{NodeID: 1})
	if marked := d.fs.Exists(filepath.Join(path, cleanName)); !d.Clean() || marked {
		t.Errorf("the directory was closed properly: %v; it still says so: %v", d.Clean(), marked)
	}
}

// TestRecoveryCutsTheFile: a crash leaves zeros behind the last batch, and a torn batch among them.
// If that stayed in the file, it would lie right behind a later record.
func TestRecoveryCutsTheFile(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(4, 1), 1)
	closeDir(t, d)

	segment := segmentPath(l.path, 0, logSuffix)
	sound, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	torn := bytes.Join([][]byte{sound, sound[:len(sound)-1], nil}, make([]byte, 100))
	if err := errors.Join(os.WriteFile(segment, torn, 0o600), os.Remove(filepath.Join(path, cleanName))); err != nil {
		t.Fatal(err)
	}

	l = openLog(t, openDir(t, path, DirOptions{NodeID: 1}), "topic-0", DefaultConfig())
	if left, err := os.ReadFile(segment); l.End() != 4 || !bytes.Equal(left, sound) {
		t.Errorf("the log ends at %d, and its file has %d bytes instead of %d: %v", l.End(), len(left), len(sound), err)
	}
}
