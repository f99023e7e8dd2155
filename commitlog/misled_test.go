package commitlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// A misledLog is a stopped log whose first file was put back. Its later segments have the indexes
// and snapshots that recovery has made while the file was damaged.
type misledLog struct {
	root    string
	journal *crashfs.Journal
	aborted []AbortedTxn // what the log has listed before the damage
}

// mislead makes such a log. Recovery could not read the commit of producer 8, nor the only batch of
// producer 7. So it has lost one abort, and has let another one begin at committed records.
func mislead(t *testing.T) *misledLog {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m := &misledLog{root: t.TempDir()}
	m.journal = crashfs.NewJournal(m.root)
	fs := m.journal.FS()
	d := openDir(t, m.root, DirOptions{NodeID: 1, FS: fs})
	l := openLog(t, d, "topic-0", DefaultConfig())
	txn := func(id int64, sequence int32) record.Batch {
		return producerBatch{id: id, sequence: sequence, n: 1, transactional: true}.build()
	}
	for _, segment := range [][]record.Batch{
		{txn(8, 0), marker(8, 0, true, 0), txn(7, 0), plain(1, 1)}, // from offset 0
		{plain(1, 1)},                       // 4
		{marker(7, 0, false, 0)},            // 5
		{txn(8, 1), marker(8, 0, false, 0)}, // 6
	} {
		for _, batch := range segment {
			mustAppend(t, l, batch, 0)
		}
		mustRoll(t, l)
	}
	waitDurable(t, l)
	var err error
	m.aborted, err = l.Aborted(0, l.End())
	positions := batchPositions(t, l.view.Load().segments[0])
	must(errors.Join(err, d.SaveHighWatermarks(map[string]int64{"topic-0": l.End()}), d.Close()))

	file := segmentPath(l.path, 0, logSuffix)
	sound, err := os.ReadFile(file)
	must(err)
	rotten := slices.Clone(sound)
	for at := range int64(8) {
		rotten[positions[1]+40+at] ^= 0x22
		rotten[positions[2]+40+at] ^= 0x22
	}

	// A crash has come before the indexes and the snapshots were written.
	for _, base := range []int64{0, 4, 5, 6, 8} {
		for _, suffix := range []string{indexSuffix, txnSuffix, snapshotSuffix} {
			must(fs.Remove(segmentPath(l.path, base, suffix)))
		}
	}
	must(fs.WriteFile(file, rotten, true))
	d = openDir(t, m.root, DirOptions{NodeID: 1, FS: fs})
	wrong, err := openLog(t, d, "topic-0", DefaultConfig()).Aborted(0, 8)
	if err != nil || len(m.aborted) != 2 || len(wrong) != 1 || wrong[0].FirstOffset != 0 {
		t.Fatalf("with the damage the log lists %+v, and without it %+v: %v", wrong, m.aborted, err)
	}
	must(errors.Join(d.Close(), fs.WriteFile(file, sound, true)))
	return m
}

// afterCrash returns a directory with what a power loss leaves after n operations.
func (m *misledLog) afterCrash(t *testing.T, n int, rng *rand.Rand) (path string) {
	t.Helper()
	path = t.TempDir()
	if err := m.journal.Crash(n, path, rng); err != nil {
		t.Fatal(err)
	}
	return path
}

// checkOpened opens the log in path, and checks its aborted transactions.
func (m *misledLog) checkOpened(t *testing.T, when, path string) {
	t.Helper()
	d := openDir(t, path, DirOptions{NodeID: 1})
	checkAborted(t, openLog(t, d, "topic-0", DefaultConfig()), when, 0, 8, m.aborted)
	closeDir(t, d)
}

// TestFaultsWhileLaterSegmentsAreIndexedAnew: a damaged file was put back, and the next start makes
// the indexes of three later segments anew. It fails at each of its operations in turn. The start
// after that lists the aborted transactions as they were before the damage.
func TestFaultsWhileLaterSegmentsAreIndexedAnew(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	m := mislead(t)
	stopped := m.journal.Len()
	d := openDir(t, m.root, DirOptions{NodeID: 1, FS: m.journal.FS()})
	from := m.journal.Len()
	checkAborted(t, openLog(t, d, "topic-0", DefaultConfig()), "without a fault", 0, 8, m.aborted)
	to := m.journal.Len()

	t.Run("the power fails", func(t *testing.T) {
		for n := from; n <= to; n++ {
			// By chance, and several times, a part of what was not synced survives.
			chance := rand.New(rand.NewPCG(uint64(n-from), 1))
			for i, rng := range []*rand.Rand{nil, chance, chance}[:testenv.Size(2, 3)] {
				m.checkOpened(t, fmt.Sprintf("operation %d, crash %d", n-from, i), m.afterCrash(t, n, rng))
			}
		}
	})

	// The log may open in spite of a full disk. It must be right then, too.
	for name, fault := range map[string]struct {
		err   error
		lasts bool
	}{
		"the process is killed":         {syscall.EIO, true},
		"the disk is full for a moment": {syscall.ENOSPC, false},
	} {
		t.Run(name, func(t *testing.T) {
			for n := range int64(to - from) {
				var armed atomic.Bool
				var count atomic.Int64
				path := m.afterCrash(t, stopped, nil)
				d := openDir(t, path, DirOptions{NodeID: 1, FS: vfs.Hooked(func(op vfs.Op) error {
					if op.Kind == vfs.Read || !armed.Load() {
						return nil
					}
					if i := count.Add(1) - 1; i == n || i > n && fault.lasts {
						return fault.err
					}
					return nil
				})})

				armed.Store(true)
				when := fmt.Sprintf("operation %d", n)
				if l, err := d.OpenLog("topic-0", testTopic, DefaultConfig(), nil); err == nil {
					checkAborted(t, l, when+", at once", 0, 8, m.aborted)
				}
				_ = d.Close() // the fault may reach it
				m.checkOpened(t, when, path)
			}
		})
	}
}
