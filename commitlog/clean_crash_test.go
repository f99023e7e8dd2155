package commitlog

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// TestPowerLossUnderCompaction cuts the power after every file operation of two passes of
// compaction: every key that was durable is there with its last value, nothing is there that was
// not written, and compaction goes on.
func TestPowerLossUnderCompaction(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	testenv.NoRace(t)
	root := t.TempDir()
	now := time.UnixMilli(1_700_000_000_000)
	j := crashfs.NewJournal(root)
	d := openDir(t, root, DirOptions{ClusterID: "c", NodeID: 1, FS: j.FS()})
	l := openLog(t, d, "topic-0", compacted())

	rnd := rand.New(rand.NewPCG(4, 0))
	var all []item
	from := 0
	for range 2 {
		old := len(all)
		writeKeys(t, l, rnd, testenv.Size(24, 40))
		waitDurable(t, l)
		for _, i := range items(t, l) {
			if old == 0 || i.offset > all[old-1].offset {
				all = append(all, i)
			}
		}
		if from == 0 {
			from = j.Len()
		}
		clean(t, l, now, 1<<20)
	}
	to := j.Len()
	end := l.End()
	dirtyEnd := l.view.Load().active().base

	crashEach(t, j, from, func(when, path string, n int) {
		checkCompactionCrashed(t, when, path, all, n >= to, end, dirtyEnd)
	})
}

func checkCompactionCrashed(t *testing.T, when, path string, all []item, last bool, end, dirtyEnd int64) {
	t.Helper()
	l, closeAll := openCrashed(t, when, path, compacted())
	defer closeAll()
	if last && l.End() != end {
		t.Errorf("%s: ends at %d, not %d", when, l.End(), end)
	}

	got := items(t, l)
	below := slices.DeleteFunc(slices.Clone(all), func(i item) bool { return i.offset >= l.End() })
	for _, want := range survivors(below, l.End(), false) {
		if !slices.Contains(got, want) {
			t.Fatalf("%s: %+v is lost", when, want)
		}
	}
	for i, have := range got {
		if !slices.Contains(all, have) || i > 0 && have.offset <= got[i-1].offset {
			t.Fatalf("%s: %+v was never written, or not there", when, have)
		}
	}

	mustAppend(t, l, plain(3, 1_600_000_000_000), 7)
	clean(t, l, time.UnixMilli(1_700_000_000_000), 1<<20)
	if left, _ := filepath.Glob(filepath.Join(l.path, "*.log.[cs]*")); len(left) > 0 {
		t.Errorf("%s: left: %v", when, left)
	}
}

// TestACrashBetweenCompactionAndATruncation: the process dies when a pass has replaced some
// segments, and a new leader lacks the last value of a key. Its older values are there, or the log
// is begun anew to be copied whole.
func TestACrashBetweenCompactionAndATruncation(t *testing.T) {
	t.Parallel()
	cfg := compacted()
	cfg.SegmentBytes = 100 // a batch each
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	l := openLog(t, openDir(t, root, DirOptions{ClusterID: "c", NodeID: 1, FS: j.FS()}), "topic-0", cfg)
	for i := range 6 {
		mustAppend(t, l, record.NewBuilder().Add(1, []byte("key"), fmt.Appendf(nil, "value %d", i)).Build(), 1)
	}
	waitDurable(t, l)
	want := items(t, l)[:3]
	var dirty Dirty
	eventually(t, "index files", func() bool {
		dirty = l.Dirty(6, time.Now())
		return dirty.To == 5
	})

	anew := 0
	cut := 0
	from := j.Len()
	if _, err := l.Clean(dirty, CleanOptions{Now: time.Now(), MapBytes: 1 << 20,
		Throttle: func(int) error { return nil }}); err != nil {
		t.Fatal(err)
	}
	crashEach(t, j, from, func(when, path string, _ int) {
		l, closeAll := openCrashed(t, when, path, cfg)
		defer closeAll()
		if err := l.TruncateTo(3); err != nil {
			t.Fatal(err)
		}
		if l.End() == 0 {
			anew++
		} else if cut++; !slices.Equal(items(t, l), want) {
			t.Errorf("%s: %v are left", when, items(t, l))
		}
	})
	if anew == 0 || cut == 0 {
		t.Errorf("begun anew %d times, cut %d times", anew, cut)
	}
}

// TestACrashAfterATruncationBelowCompaction: what the log takes after it was begun anew is yet to
// be compacted. The next start knows that, also if the power failed before the checkpoint was
// written.
func TestACrashAfterATruncationBelowCompaction(t *testing.T) {
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	d := openDir(t, root, DirOptions{NodeID: 1, FS: j.FS()})
	l := openLog(t, d, "topic-0", compacted())
	write := func() {
		t.Helper()
		for i := range 60 {
			mustAppend(t, l, plain(5, int64(i)), 0)
		}
		waitDurable(t, l)
	}
	write()
	done := clean(t, l, time.Now(), 1<<20)
	if err := d.writeCheckpoints(); err != nil || done.To < 100 {
		t.Fatalf("%+v, %v", done, err)
	}
	if err := l.TruncateTo(done.To - 10); err != nil || l.End() != 0 {
		t.Fatalf("ends at %d, %v", l.End(), err)
	}
	write()

	path := filepath.Join(t.TempDir(), "dir")
	if err := j.Crash(j.Len(), path, nil); err != nil {
		t.Fatal(err)
	}
	after := openDir(t, path, DirOptions{NodeID: 1})
	l = openLog(t, after, "topic-0", compacted())
	if l.End() != 300 || l.Compacted() != 0 {
		t.Errorf("the log ends at %d, and counts as compacted up to %d", l.End(), l.Compacted())
	}
	closeDir(t, after)

	if err := os.WriteFile(filepath.Join(path, compactedName), []byte("0\n1\ntopic 0 1000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	after = openDir(t, path, DirOptions{NodeID: 1})
	openLog(t, after, "topic-0", compacted())
	if listed, err := after.readOffsets(compactedName); err != nil || listed["topic-0"] != 300 {
		t.Errorf("the next crash finds %v, %v", listed, err)
	}
}
