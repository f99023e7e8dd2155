package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"varve/commitlog/internal/journal"
	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// A journalRig is a directory with a journal, whose power can be cut, and one log that has records only there.
type journalRig struct {
	t    *testing.T
	disk *crashfs.Journal
	d    *Dir
	l    *Log
}

func openJournaled(t testing.TB, path string, fs *vfs.FS) *Dir {
	t.Helper()
	if !vfs.SyncAllReports() {
		t.Skip("this system has no journal")
	}
	d := openDir(t, path, DirOptions{ClusterID: "c", NodeID: 1, FS: fs})
	d.EnableJournal()
	return d
}

func newJournalRig(t *testing.T) *journalRig {
	root := t.TempDir()
	r := &journalRig{t: t, disk: crashfs.NewJournal(root)}
	r.d = openJournaled(t, root, r.disk.FS())
	r.l = openLog(t, r.d, "topic-0", DefaultConfig())
	writeDurably(t, r.l, "a", "secret", "c", "d")
	return r
}

// writeDurably appends a batch for each key, each in a round of its own.
func writeDurably(t testing.TB, l *Log, keys ...string) {
	t.Helper()
	for _, key := range keys {
		b := record.NewBuilder()
		b.Add(1600000000000, []byte(key), nil)
		mustAppend(t, l, b.Build(), 0)
		waitDurable(t, l)
	}
}

func succeed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// crash returns a directory with what is durable now.
func (r *journalRig) crash() string {
	path := filepath.Join(r.t.TempDir(), "dir")
	succeed(r.t, r.disk.Crash(r.disk.Len(), path, nil))
	return path
}

// keysAfterStart opens the directory at path, and returns the first letters of the keys in topic-0.
func keysAfterStart(t *testing.T, path string) (keys string) {
	t.Helper()
	d := openDir(t, path, DirOptions{ClusterID: "c", NodeID: 1})
	defer closeDir(t, d)
	_, err := d.TakeBack("topic-0", testTopic)
	succeed(t, err)
	l := openLog(t, d, "topic-0", DefaultConfig())
	for _, b := range batchesIn(t, contents(t, l, l.LocalStart(), l.End())) {
		succeed(t, b.Walk(0, func(r *record.Record) error {
			keys += string(r.Key[:1])
			return nil
		}))
	}
	if len(l.Damaged()) > 0 {
		t.Fatalf("damaged: %+v", l.Damaged())
	}
	return keys
}

func eraseSecret(r *journalRig) {
	mustRoll(r.t, r.l)
	succeed(r.t, r.l.Erase(r.t.Context(), 0, Erasure{End: 4, Matches: func(k []byte) bool { return k[0] == 's' }}))
}

// TestReplayRespectsLaterChanges cuts the power at each step of a change to a file that the journal has bytes of.
func TestReplayRespectsLaterChanges(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(r *journalRig)
		states string // that a crash may leave; the last one at the end
	}{
		"nothing":    {func(*journalRig) {}, "ascd"},
		"checkpoint": {func(r *journalRig) { succeed(r.t, r.d.journal.checkpoint(true)) }, "ascd"},
		"clearing":   {func(r *journalRig) { succeed(r.t, r.d.ClearJournal()) }, "ascd"},
		"stop":       {func(r *journalRig) { closeDir(r.t, r.d) }, "ascd"},
		"truncation": {func(r *journalRig) { succeed(r.t, r.l.TruncateTo(2)) }, "ascd as"},
		"erasure":    {eraseSecret, "ascd acd"},
		"kept log":   {func(r *journalRig) { succeed(r.t, r.d.Keep(r.l)) }, "ascd"},
		"large append": {func(r *journalRig) {
			writeDurably(r.t, r.l, strings.Repeat("L", maxJournaled), "x")
		}, "ascd ascdL ascdLx"},
		"reset": {func(r *journalRig) {
			succeed(r.t, r.l.Reset(0, nil, nil))
			writeDurably(r.t, r.l, "x")
		}, "ascd  x"},
		"namesake": {func(r *journalRig) {
			succeed(r.t, r.d.Remove(r.l))
			writeDurably(r.t, openLog(r.t, r.d, "topic-0", DefaultConfig()), "x")
		}, "ascd  x"},
		"reused file": {func(r *journalRig) {
			succeed(r.t, errors.Join(r.d.journal.checkpoint(true), r.l.TruncateTo(1), r.d.journal.checkpoint(true)))
		}, "ascd a"},
		"closed file": {func(r *journalRig) {
			r.d.files.mu.Lock()
			r.d.files.limit = 0
			r.d.files.mu.Unlock()
			r.d.files.trim()
			succeed(r.t, r.l.TruncateTo(2))
		}, "ascd as"},
		"move away and back": {func(r *journalRig) {
			for _, to := range []*Dir{openJournaled(r.t, r.t.TempDir(), nil), r.d} {
				f, err := to.NewFuture(r.l)
				succeed(r.t, err)
				copyAll(r.t, f)
				r.l = takePlace(r.t, f)
				succeed(r.t, r.l.TruncateTo(2))
			}
		}, "ascd  as"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newJournalRig(t)
			from := r.disk.Len()
			c.change(r)
			to := r.disk.Len()
			crashEach(t, r.disk, from, func(when, path string, n int) {
				got := " " + keysAfterStart(t, path) + " "
				if all := " " + c.states + " "; !strings.Contains(all, got) || n >= to && !strings.HasSuffix(all, got) {
					t.Fatalf("%s of %d: keys %q, want one of %q", when, to, got, c.states)
				}
			})
		})
	}
}

// TestPowerLossDuringReplay: the newer file revokes entries of the older one, and has the only copy of others.
func TestPowerLossDuringReplay(t *testing.T) {
	t.Parallel()
	r := newJournalRig(t)
	j := r.d.journal
	succeed(t, j.checkpoint(true))
	writeDurably(t, r.l, "e", "f", "g")
	j.mu.Lock()
	j.mu.current, j.mu.spare = j.mu.spare, j.mu.current // a checkpoint has begun
	j.mu.Unlock()
	succeed(t, r.l.TruncateTo(4))
	writeDurably(t, r.l, "x", "y")

	crashed, root := r.crash(), t.TempDir()
	disk := crashfs.NewJournal(root)
	fs := disk.FS()
	succeed(t, fs.Mkdir(filepath.Join(root, "topic-0")))
	succeed(t, filepath.WalkDir(crashed, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		return errors.Join(err, fs.WriteFile(root+strings.TrimPrefix(path, crashed), data, true))
	}))
	from := disk.Len()
	openJournaled(t, root, fs)

	for n := from; n <= disk.Len(); n++ {
		path := filepath.Join(t.TempDir(), "dir")
		succeed(t, disk.Crash(n, path, nil))
		if got := keysAfterStart(t, path); got != "ascdxy" {
			t.Fatalf("operation %d: keys %q", n, got)
		}
	}
}

func TestOnlySmallAppendsAreJournaled(t *testing.T) {
	t.Parallel()
	var logSyncs, journalSyncs atomic.Int32
	d := openJournaled(t, t.TempDir(), vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Sync && strings.HasSuffix(op.Path, logSuffix) {
			logSyncs.Add(1)
		} else if op.Kind == vfs.Sync {
			journalSyncs.Add(1)
		}
		return nil
	}))
	l := openLog(t, d, "topic-0", DefaultConfig())
	writeDurably(t, l, "a", "b")

	for key, want := range map[string][2]int32{"small": {0, 1}, strings.Repeat("L", maxJournaled): {1, 0}} {
		logSyncs.Store(0)
		journalSyncs.Store(0)
		writeDurably(t, l, key)
		if got := [2]int32{logSyncs.Load(), journalSyncs.Load()}; got != want {
			t.Errorf("%d bytes: %v syncs of the log and the journal, want %v", len(key), got, want)
		}
	}
}

func TestAJournalKeepsOlderVersionsOut(t *testing.T) {
	t.Parallel()
	r := newJournalRig(t)
	closeDir(t, r.d)
	crashEach(t, r.disk, 0, func(when, path string, n int) {
		files, _ := filepath.Glob(filepath.Join(path, "varve-journal-*"))
		properties, _ := os.ReadFile(filepath.Join(path, propertiesName))
		opens := parseProperties(properties)["version"] == "1"
		if opens && len(files) > 0 || !opens && n == r.disk.Len() {
			t.Fatalf("%s: %v beside\n%s", when, files, properties)
		}
	})
}

// TestAMovedLogIsLeftToItsNewDirectory: it may still be queued in the old one, whose journal could
// not bring its records back.
func TestAMovedLogIsLeftToItsNewDirectory(t *testing.T) {
	t.Parallel()
	r := newJournalRig(t)
	f, err := openJournaled(t, t.TempDir(), nil).NewFuture(r.l)
	succeed(t, err)
	copyAll(t, f)
	moved := takePlace(t, f)
	writeDurably(t, moved, "late")

	newSyncer(r.d).round([]*Log{r.l})
	if r.l.Durable() == moved.End() {
		t.Error("the old directory has committed records of the new one")
	}
}

func TestClearJournalLeavesNoRecords(t *testing.T) {
	t.Parallel()
	r := newJournalRig(t)
	succeed(t, r.d.journal.checkpoint(true))
	writeDurably(t, r.l, "secret")
	holders := func() (n int) {
		for _, name := range journalNames {
			data, err := os.ReadFile(filepath.Join(r.crash(), name))
			succeed(t, err)
			n += bytes.Count(data, []byte("secret"))
		}
		return n
	}
	before := holders()
	succeed(t, r.d.ClearJournal())
	if after := holders(); before != 2 || after != 0 {
		t.Fatalf("the key is there %d times before, and %d times after", before, after)
	}
}

func TestADamagedJournalIsRefused(t *testing.T) {
	t.Parallel()
	path := newJournalRig(t).crash()
	name := filepath.Join(path, journalNames[0])
	data, err := os.ReadFile(name)
	succeed(t, err)
	succeed(t, os.WriteFile(name, bytes.Replace(data, []byte("secret"), []byte("secrez"), 1), 0o600))
	if _, err := OpenDir(path, DirOptions{NodeID: 1}); !errors.Is(err, journal.ErrDamaged) {
		t.Fatalf("opened with %v", err)
	}
}

func TestFaultsOfTheJournal(t *testing.T) {
	t.Parallel()
	open := func(t *testing.T, kind vfs.Kind, name string, fault error) *Log {
		var broken atomic.Bool
		l := openLog(t, openJournaled(t, t.TempDir(), vfs.Hooked(func(op vfs.Op) error {
			if broken.Load() && op.Kind == kind && strings.Contains(filepath.Base(op.Path), name) {
				return fault
			}
			return nil
		})), "topic-0", DefaultConfig())
		writeDurably(t, l, "a", "b", "c")
		broken.Store(true)
		return l
	}

	t.Run("a full disk stops neither appends nor truncations", func(t *testing.T) {
		l := open(t, vfs.Write, "journal", syscall.ENOSPC)
		writeDurably(t, l, "d")
		succeed(t, l.TruncateTo(1))
		killed := filepath.Join(t.TempDir(), "dir")
		succeed(t, os.CopyFS(killed, os.DirFS(l.dir.path)))
		if got := keysAfterStart(t, killed); got != "a" {
			t.Fatalf("keys %q", got)
		}
	})
	t.Run("a failed sync acknowledges nothing", func(t *testing.T) {
		l := open(t, vfs.Sync, "journal", syscall.ENOSPC)
		mustAppend(t, l, plain(1, 0), 0)
		if err := l.dir.Close(); err == nil || l.Durable() != 3 {
			t.Fatalf("durable up to %d, closed with %v", l.Durable(), err)
		}
	})
	t.Run("a failed checkpoint keeps the journal and the log's name", func(t *testing.T) {
		l := open(t, vfs.Sync, logSuffix, syscall.EIO)
		s := l.view.Load().active()
		if l.dir.journal.checkpoint(true) == nil || l.dir.Keep(l) == nil || l.dir.Close() == nil {
			t.Fatal("the failure is not reported")
		}
		succeed(t, os.Truncate(s.path(logSuffix), s.journal.synced.Load()))
		if got := keysAfterStart(t, l.dir.path); got != "abc" {
			t.Fatalf("keys %q", got)
		}
	})
}

// TestManyLogsShareAJournal appends, rolls and truncates in all logs at once, beside checkpoints.
func TestManyLogsShareAJournal(t *testing.T) {
	t.Parallel()
	root, seed := t.TempDir(), testenv.Seed(t)
	r := &journalRig{t: t, disk: crashfs.NewJournal(root)}
	d := openJournaled(t, root, r.disk.FS())
	d.journal.limit = 20_000
	d.files.limit = 10

	logs := make([]*Log, 12)
	var writers sync.WaitGroup
	for i := range logs {
		l := openLog(t, d, fmt.Sprint("topic-", i), DefaultConfig())
		logs[i] = l
		writers.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			for step := range 60 {
				switch n := rnd.IntN(20); n {
				case 0:
					mustRoll(t, l)
				case 1:
					succeed(t, l.TruncateTo(rnd.Int64N(l.End()+1)))
				default:
					mustAppend(t, l, plain(n, int64(step)), 0)
				}
				if step%2 == 1 {
					waitDurable(t, l)
				}
			}
		})
	}
	writers.Wait()

	after := openDir(t, r.crash(), DirOptions{NodeID: 1})
	for _, l := range logs {
		got := openLog(t, after, l.name, DefaultConfig())
		if !bytes.Equal(contents(t, got, 0, got.End()), contents(t, l, 0, l.End())) {
			t.Errorf("%s ends at %d, and had other records up to %d", l.name, got.End(), l.End())
		}
	}
}
