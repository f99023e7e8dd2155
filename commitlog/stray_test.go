package commitlog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"
)

// TestStrayLogsAreMovedAside: what is assigned stays, what is open stays, the rest is renamed, and
// a log of the name can be made anew.
func TestStrayLogsAreMovedAside(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	for _, name := range []string{"kept-0", "gone-0", "gone-1"} {
		mustAppend(t, openLog(t, d, name, DefaultConfig()), plain(3, 1), 0)
	}
	closeDir(t, d)

	d = openDir(t, path, DirOptions{NodeID: 1})
	openLog(t, d, "gone-1", DefaultConfig())
	moved, err := d.SetAside(func(name string) bool { return name == "kept-0" }, func(KeptLog) bool { return false })
	if err != nil || moved != 1 {
		t.Fatal(moved, err)
	}

	entries, err := os.ReadDir(path)
	if err != nil {
		t.Fatal(err)
	}
	strays := 0
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "gone-0.") && strings.HasSuffix(e.Name(), strayDir) {
			strays++
			if _, err := os.Stat(filepath.Join(path, e.Name(), "00000000000000000000.log")); err != nil {
				t.Error(err)
			}
		}
	}

	if strays != 1 || d.Has("gone-0") || !d.Has("kept-0") || !d.Has("gone-1") {
		t.Fatalf("%d strays, %v", strays, entries)
	}
	if l := openLog(t, d, "gone-0", DefaultConfig()); l.End() != 0 {
		t.Fatal("a new log has old records")
	}
}

// TestTheLongestName: a log whose topic has the longest name that Kafka allows is removed, set
// aside and found to be another topic's, and can be made anew each time.
func TestTheLongestName(t *testing.T) {
	path := t.TempDir()
	name := strings.Repeat("t", 249) + "-0"
	d := openDir(t, path, DirOptions{NodeID: 1})
	for _, away := range []func(l *Log) error{d.Remove, d.SetLogAside, d.SetLogAside,
		func(*Log) error { return d.Close() }} {
		l := openLog(t, d, name, DefaultConfig())
		mustAppend(t, l, plain(3, 1), 0)
		if err := away(l); err != nil {
			t.Fatal(err)
		}
	}
	if l, err := openDir(t, path, DirOptions{NodeID: 1}).OpenLog(name, uuid.New(), DefaultConfig(), nil); err != nil ||
		l.End() != 0 {
		t.Error(err)
	}
}

// TestWhatElseLiesInALogDirectory: a volume has a lost+found that only root may read, and people
// leave copies and notes. The logs are opened, and nothing else is touched.
func TestWhatElseLiesInALogDirectory(t *testing.T) {
	path := t.TempDir()
	first := openDir(t, path, DirOptions{NodeID: 1})
	mustAppend(t, openLog(t, first, "topic-0", DefaultConfig()), plain(3, 1), 1)
	closeDir(t, first)
	others := []string{"lost+found", "topic-0.bak", "topic-0 (copy)", "topic-00", ".snapshot", "-0"}
	for _, name := range others {
		if err := os.Mkdir(filepath.Join(path, name), 0o000); err != nil {
			t.Fatal(err)
		}
	}
	notes := filepath.Join(path, "orders-1") // which is no directory
	if err := os.WriteFile(notes, []byte("call Ann"), 0o600); err != nil {
		t.Fatal(err)
	}

	d := openDir(t, path, DirOptions{NodeID: 1})
	if moved, err := d.SetAside(func(name string) bool { return name == "topic-0" }, nil); moved != 0 || err != nil {
		t.Errorf("%d set aside, %v", moved, err)
	}
	if l := openLog(t, d, "topic-0", DefaultConfig()); d.Len() != 1 || l.End() != 3 {
		t.Errorf("%d logs, and topic-0 ends at %d", d.Len(), l.End())
	}
	for _, name := range append(others, "orders-1") {
		if _, err := os.Lstat(filepath.Join(path, name)); err != nil {
			t.Error(err)
		}
	}
}
