package commitlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/uuid"

	"varve/internal/base/vfs"
)

// TestAKeptLogComesBack: a topic was deleted, and the broker restarted. Its log comes back under
// another name with all that it had, while another topic has the old name.
func TestAKeptLogComesBack(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path, DirOptions{})
	open := func(name string, id uuid.UUID) *Log {
		t.Helper()
		l, err := d.OpenLog(name, id, Config{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	l := open("flights-3", id)
	mustAppend(t, l, plain(5, 1000), 0)
	if err := d.Keep(l); err != nil {
		t.Fatal(err)
	}
	other := open("flights-3", uuid.New())
	if other.End() != 0 {
		t.Fatalf("the new topic begins with %d records", other.End())
	}
	closeDir(t, d)

	d = openDir(t, path, DirOptions{})
	if kept := d.Kept(); !slices.Equal(kept, []KeptLog{{id, 3}}) {
		t.Fatalf("kept: %v", kept)
	}
	if taken, err := d.TakeBack("flights-4", id); taken || err != nil {
		t.Errorf("took another partition's log: %v, %v", taken, err)
	}
	if taken, err := d.TakeBack("old-3", id); !taken || err != nil {
		t.Fatalf("%v, %v", taken, err)
	}
	if l := open("old-3", id); l.End() != 5 {
		t.Errorf("the log ends at %d", l.End())
	}

	// What is needed no more goes for good.
	if err := d.Keep(open("flights-3", other.topicID)); err != nil {
		t.Fatal(err)
	}
	if dropped, err := d.DropKept(d.Kept()); dropped != 1 || err != nil || len(d.Kept()) > 0 {
		t.Errorf("%d dropped, %v left, %v", dropped, d.Kept(), err)
	}
	if taken, err := d.TakeBack("flights-3", other.topicID); taken || err != nil {
		t.Errorf("a log that is gone came back: %v, %v", taken, err)
	}
}

// TestAKeptLogHasAllThatItHad: a log has grown since the broker's last clean stop, and its topic is
// deleted. Nothing closes the log as a stop does, so the files of then are not to be believed, in
// this process and in the next one.
func TestAKeptLogHasAllThatItHad(t *testing.T) {
	for name, restarts := range map[string]bool{"at once": false, "after a clean restart": true} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			id := uuid.New()
			d := openDir(t, path, DirOptions{})
			open := func() *Log {
				t.Helper()
				l, err := d.OpenLog("flights-3", id, DefaultConfig(), nil)
				if err != nil {
					t.Fatal(err)
				}
				return l
			}
			mustAppend(t, open(), plain(5, 1000), 0)
			closeDir(t, d)

			// The zeros that a busy log has behind its end are no records.
			d = openDir(t, path, DirOptions{})
			d.ahead = aheadRule{bytes: 4 << 10}
			l := open()
			for range 100 {
				mustAppend(t, l, plain(5, 1000), 7)
			}
			epochs := l.epochs.all()
			if err := errors.Join(d.SaveHighWatermarks(map[string]int64{"flights-3": 400}), d.Keep(l)); err != nil {
				t.Fatal(err)
			}

			if restarts {
				closeDir(t, d)
				d = openDir(t, path, DirOptions{})
			}
			if taken, err := d.TakeBack("flights-3", id); !taken || err != nil {
				t.Fatal(taken, err)
			}
			l = open()
			if l.End() != 505 || !slices.Equal(l.epochs.all(), epochs) || d.HighWatermark("flights-3") != 400 {
				t.Errorf("end %d, epochs %v, high watermark %d", l.End(), l.epochs.all(), d.HighWatermark("flights-3"))
			}
			if d.fs.Exists(filepath.Join(l.path, unclosedName)) {
				t.Error("the next start reads the log again")
			}
		})
	}
}

// TestAnOrphanComesBack: a topic was deleted while the broker was down, or another one has its name
// by now. Its log may be the last copy: it can be taken back, and is not removed.
func TestAnOrphanComesBack(t *testing.T) {
	path := t.TempDir()
	ids := [2]uuid.UUID{uuid.New(), uuid.New()}
	d := openDir(t, path, DirOptions{})
	open := func(name string, id uuid.UUID) *Log {
		t.Helper()
		l, err := d.OpenLog(name, id, DefaultConfig(), nil)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	mustAppend(t, open("flights-0", ids[0]), plain(5, 1), 0)
	mustAppend(t, open("boats-0", ids[1]), plain(6, 1), 0)
	closeDir(t, d)

	d = openDir(t, path, DirOptions{})
	moved, err := d.SetAside(func(name string) bool { return name == "boats-0" },
		func(log KeptLog) bool { return log == KeptLog{ids[0], 0} })
	if moved != 1 || err != nil {
		t.Fatal(moved, err)
	}
	open("boats-0", uuid.New())
	if kept := d.Kept(); len(kept) > 0 {
		t.Errorf("may be removed: %v", kept)
	}
	for i, id := range ids {
		name := fmt.Sprintf("back%d-0", i)
		if taken, err := d.TakeBack(name, id); !taken || err != nil {
			t.Fatal(name, taken, err)
		}
		if l := open(name, id); l.End() != int64(5+i) {
			t.Errorf("%s ends at %d", name, l.End())
		}
	}
}

// TestKeepingFails: the disk has no room for a longer name. The log stays where it is, and comes
// back.
func TestKeepingFails(t *testing.T) {
	var full atomic.Bool
	id := uuid.New()
	d := openDir(t, t.TempDir(), DirOptions{FS: vfs.Hooked(func(op vfs.Op) error {
		if full.Load() && (op.Kind == vfs.Rename || op.Kind == vfs.Create) {
			return syscall.ENOSPC
		}
		return nil
	})})
	l, err := d.OpenLog("flights-0", id, DefaultConfig(), nil)
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(5, 1), 0)
	full.Store(true)
	if err := d.Keep(l); err == nil {
		t.Error("no error")
	}
	full.Store(false)
	if taken, err := d.TakeBack("flights-0", id); !taken || err != nil {
		t.Fatal(taken, err)
	}
	if l, err = d.OpenLog("flights-0", id, DefaultConfig(), nil); err != nil || l.End() != 5 {
		t.Fatal(l, err)
	}

	// The same again, and another topic gets the name meanwhile.
	full.Store(true)
	if err := d.Keep(l); err == nil {
		t.Error("no error")
	}
	full.Store(false)
	if _, err := d.OpenLog("flights-0", uuid.New(), DefaultConfig(), nil); err != nil {
		t.Fatal(err)
	}
	if taken, err := d.TakeBack("old-0", id); !taken || err != nil {
		t.Fatal(taken, err)
	}
	if l, err = d.OpenLog("old-0", id, DefaultConfig(), nil); err != nil || l.End() != 5 {
		t.Error(l, err)
	}
}

// TestKeptTwice: an older log of the topic is still kept. The newer one comes back, also after a
// restart.
func TestKeptTwice(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path, DirOptions{})
	for records := range 2 {
		l, err := d.OpenLog("flights-0", id, DefaultConfig(), nil)
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, plain(1+records, 1), 0)
		if err := d.Keep(l); err != nil {
			t.Fatal(err)
		}
	}
	closeDir(t, d)

	d = openDir(t, path, DirOptions{})
	strays, err := filepath.Glob(filepath.Join(path, "flights-0.*"+strayDir))
	if err != nil || len(strays) != 2 || !slices.Equal(d.Kept(), []KeptLog{{id, 0}}) {
		t.Errorf("%v, of which %v may be removed, %v", strays, d.Kept(), err)
	}
	if taken, err := d.TakeBack("flights-0", id); !taken || err != nil {
		t.Fatal(taken, err)
	}
	if l, err := d.OpenLog("flights-0", id, DefaultConfig(), nil); err != nil || l.End() != 2 {
		t.Error("an older log came back", err)
	}
}

// TestARemovedLogDoesNotComeBack: the operator has removed the directory, as the log told him. The
// topic's replica then learns that its log is gone, instead of waiting for it.
func TestARemovedLogDoesNotComeBack(t *testing.T) {
	d := openDir(t, t.TempDir(), DirOptions{})
	id := uuid.New()
	l, err := d.OpenLog("flights-0", id, DefaultConfig(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.SetLogAside(l); err != nil {
		t.Fatal(err)
	}
	strays, err := filepath.Glob(filepath.Join(d.path, "*"+strayDir))
	if err != nil || len(strays) != 1 {
		t.Fatal(strays, err)
	}
	if err := os.RemoveAll(strays[0]); err != nil {
		t.Fatal(err)
	}
	if taken, err := d.TakeBack("flights-0", id); taken || err != nil {
		t.Error(taken, err)
	}
}

// TestAFullDiskIsRidOfKeptLogs: it has no room for the name that a removed log gets, and needs the
// space of the log.
func TestAFullDiskIsRidOfKeptLogs(t *testing.T) {
	d := openDir(t, t.TempDir(), DirOptions{FS: vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Rename && strings.HasSuffix(op.To, deletedDir) {
			return syscall.ENOSPC
		}
		return nil
	})})
	l, err := d.OpenLog("flights-0", uuid.New(), DefaultConfig(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Keep(l); err != nil {
		t.Fatal(err)
	}
	if dropped, err := d.DropKept(d.Kept()); dropped != 1 || err != nil {
		t.Errorf("%d dropped, %v", dropped, err)
	}
	eventually(t, "the log is gone", func() bool {
		left, err := filepath.Glob(filepath.Join(d.path, "flights-0*"))
		return err == nil && len(left) == 0
	})
}
