package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/vfs"
)

// TestFullDisk: the append is refused, its torn half is cut off, and appends work again when there
// is space.
func TestFullDisk(t *testing.T) {
	var full atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if full.Load() && (op.Kind == vfs.Write || op.Kind == vfs.Create) {
			return syscall.ENOSPC
		}
		return nil
	})

	path := t.TempDir()
	cfg := DefaultConfig()
	cfg.SegmentBytes = 1500
	failed := func(err error) { t.Errorf("a full disk failed the directory: %v", err) }
	d := openDir(t, path, DirOptions{NodeID: 1, FS: disk, Failed: failed})
	l := openLog(t, d, "topic-0", cfg)

	var want []byte
	write := func() {
		t.Helper()
		b := plain(5, 1)
		mustAppend(t, l, b, 1)
		want = append(want, b...)
	}

	write()
	for range 5 { // the disk refuses the write, or at the end of a segment the next file
		full.Store(true)
		if _, err := l.Append(plain(5, 1), 1, time.Now()); !errors.Is(err, kerr.KafkaStorageError) {
			t.Fatalf("append on a full disk: %v", err)
		}
		full.Store(false)
		write()
	}
	waitDurable(t, l)
	if got := contents(t, l, 0, l.End()); !bytes.Equal(got, want) {
		t.Fatal("other bytes than those acknowledged")
	}
}

// TestTornWriteIsCutOff has half of a batch written before the disk is full.
func TestTornWriteIsCutOff(t *testing.T) {
	var torn atomic.Bool
	raw := vfs.OS()
	disk := vfs.Hooked(func(op vfs.Op) error {
		if !torn.Load() || op.Kind != vfs.Write || !strings.HasSuffix(op.Path, logSuffix) {
			return nil
		}
		f, err := raw.OpenWrite(op.Path)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(op.Data[:len(op.Data)/2], op.Offset)
		return errors.Join(err, f.Close(), syscall.ENOSPC)
	})

	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	size := l.Size()

	torn.Store(true)
	if _, err := l.Append(plain(5, 1), 1, time.Now()); !errors.Is(err, kerr.KafkaStorageError) {
		t.Fatalf("append: %v", err)
	}
	torn.Store(false)
	info, err := raw.Stat(segmentPath(l.path, 0, logSuffix))
	if err != nil || info.Size() != size {
		t.Fatalf("%d bytes in the file, %d in the log, %v", info.Size(), size, err)
	}
	mustAppend(t, l, plain(5, 1), 1)
}

// TestAFullDiskForgetsNewEpochs: a follower has no room for a run of batches of two leader epochs.
// When there is some it takes the same batches.
func TestAFullDiskForgetsNewEpochs(t *testing.T) {
	var full atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Write && strings.HasSuffix(op.Path, logSuffix) && full.Swap(false) {
			return syscall.ENOSPC
		}
		return nil
	})

	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk}), "topic-0", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 4)
	var batches []byte
	for i, epoch := range []int32{5, 6} {
		b := plain(5, 1)
		b.SetBaseOffset(int64(5 * (i + 1)))
		b.SetLeaderEpoch(epoch)
		batches = append(batches, b...)
	}

	full.Store(true)
	if err := l.AppendReplicated(batches, 6); !errors.Is(err, syscall.ENOSPC) || l.End() != 5 || l.LastEpoch() != 5 {
		t.Errorf("%v; the log ends at %d in epoch %d", err, l.End(), l.LastEpoch())
	}
	if err := l.AppendReplicated(batches, 6); err != nil || l.End() != 15 {
		t.Errorf("%v; the log ends at %d", err, l.End())
	}
	if want := []EpochEntry{{4, 0}, {5, 5}, {6, 10}}; !slices.Equal(l.Epochs(), want) {
		t.Errorf("epochs %v, want %v", l.Epochs(), want)
	}
}

// fullButForLogs is a disk that has room for no file but the .log of a segment while full says so.
func fullButForLogs(full *atomic.Bool) *vfs.FS {
	return vfs.Hooked(func(op vfs.Op) error {
		if full.Load() && op.Kind == vfs.Write && !strings.HasSuffix(op.Path, logSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
}

// TestAFullDiskPutsTruncationOff: nothing has changed then, and the follower may ask again.
func TestAFullDiskPutsTruncationOff(t *testing.T) {
	var full atomic.Bool
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: fullButForLogs(&full)}), "topic-0",
		DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	full.Store(true)
	mustRoll(t, l)
	mustAppend(t, l, plain(5, 1), 1)
	waitDurable(t, l)
	l.had.Store(20) // as after a start on a disk that has lost records
	if err := l.TruncateTo(7); !errors.Is(err, syscall.ENOSPC) || l.Durable() != 10 || l.End() != 10 {
		t.Fatalf("%v; the log ends at %d, durable at %d", err, l.End(), l.Durable())
	}
	if at, lacking := l.Lacking(); at != 10 || !lacking {
		t.Errorf("the log has forgotten what it lacks: %d, %t", at, lacking)
	}
	full.Store(false)
	if err := l.TruncateTo(7); err != nil || l.End() != 5 {
		t.Errorf("%v; the log ends at %d", err, l.End())
	}
}

// TestAFullDiskTruncatesATransactionalLog: the segment that is cut keeps an aborted transaction,
// and there is no room to write its transaction index anew.
func TestAFullDiskTruncatesATransactionalLog(t *testing.T) {
	var full atomic.Bool
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: fullButForLogs(&full)}), "topic-0",
		DefaultConfig())
	abort := func(sequence int32) {
		t.Helper()
		mustAppend(t, l, producerBatch{id: 5, sequence: sequence, n: 1, transactional: true}.build(), 1)
		mustAppend(t, l, marker(5, 0, false, 1), 1)
	}
	abort(0)
	want := mustAborted(t, l)
	abort(1)
	mustAppend(t, l, plain(5, 1), 1)
	waitDurable(t, l)

	full.Store(true)
	for _, c := range []struct {
		to      int64
		aborted int
	}{{7, 2}, {3, 1}} {
		if err := l.TruncateTo(c.to); err != nil || l.End() > c.to || l.Durable() != l.End() {
			t.Fatalf("%v; the log ends at %d, durable at %d", err, l.End(), l.Durable())
		}
		info, err := os.Stat(l.view.Load().active().path(txnSuffix))
		if n := len(mustAborted(t, l)); err != nil || n != c.aborted || info.Size() != int64(n*txnEntrySize) {
			t.Errorf("cut to %d: %d aborted transactions, want %d; %v", c.to, n, c.aborted, err)
		}
	}
	if got := mustAborted(t, l); !slices.Equal(got, want) {
		t.Errorf("aborted: %v, want %v", got, want)
	}
}

// TestATruncationIsWholeOrFailsTheDirectory: a follower whose log has more than its disk does not
// fetch, and would never hear again that there is something to cut.
func TestATruncationIsWholeOrFailsTheDirectory(t *testing.T) {
	for kind, suffix := range map[vfs.Kind]string{vfs.Read: logSuffix, vfs.Remove: snapshotSuffix,
		vfs.Truncate: txnSuffix} {
		var broken atomic.Bool
		disk := vfs.Hooked(func(op vfs.Op) error {
			if op.Kind == kind && strings.HasSuffix(op.Path, suffix) && broken.Swap(false) {
				return syscall.EIO
			}
			return nil
		})
		d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, TailBytes: -1, FS: disk})
		l := openLog(t, d, "topic-0", DefaultConfig())
		mustAppend(t, l, producerBatch{id: 5, n: 1, transactional: true}.build(), 1)
		mustAppend(t, l, marker(5, 0, false, 1), 1)
		mustAppend(t, l, plain(5, 1), 1)
		mustRoll(t, l)
		waitDurable(t, l)
		eventually(t, "index files", func() bool { return l.view.Load().segments[0].sealedOnDisk() })

		broken.Store(true)
		err := l.TruncateTo(4)
		if err == nil || broken.Load() {
			t.Errorf("%s of a %s: %v", kind, suffix, err)
		}
		if kind != vfs.Read {
			if d.Failure() == nil {
				t.Errorf("%s of a %s: the directory goes on after %v", kind, suffix, err)
			}
			continue
		}
		if l.Durable() != 7 || l.End() != 7 || d.Failure() != nil {
			t.Errorf("the log ends at %d, durable at %d, and nothing was read: %v", l.End(), l.Durable(), d.Failure())
		}
		if err := l.TruncateTo(4); err != nil || l.End() != 2 {
			t.Errorf("tried again: %v; the log ends at %d", err, l.End())
		}
	}
}

// TestAFullDiskBeginsNoLogAnew: the old one is still there, whole, and it works when there is room.
func TestAFullDiskBeginsNoLogAnew(t *testing.T) {
	var full atomic.Bool
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: fullButForLogs(&full)})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	waitDurable(t, l)
	snapshot := l.producers.encode()
	full.Store(true)
	if err := l.Reset(100, nil, snapshot); !errors.Is(err, syscall.ENOSPC) || l.Durable() != 5 || l.End() != 5 ||
		len(contents(t, l, 0, 5)) == 0 || d.Failure() != nil {
		t.Fatalf("%v; the log ends at %d, durable at %d; %v", err, l.End(), l.Durable(), d.Failure())
	}
	full.Store(false)
	if err := l.Reset(100, nil, snapshot); err != nil || l.End() != 100 {
		t.Errorf("%v; the log ends at %d", err, l.End())
	}
}

// TestAFullDiskLeavesNoSegmentBehind: a follower copies a compacted log. There is no room to seal a
// segment before a gap; then another leader sends what was in it.
func TestAFullDiskLeavesNoSegmentBehind(t *testing.T) {
	var full atomic.Bool
	path := t.TempDir()
	cfg := DefaultConfig()
	d := openDir(t, path, DirOptions{NodeID: 1, FS: fullButForLogs(&full)})
	cfg.SegmentBytes = 1000
	l := openLog(t, d, "topic-0", cfg)

	copied := func(base int64) []byte {
		b := plain(5, 1)
		b.SetBaseOffset(base)
		return b
	}
	large := plain(25, 1)
	large.SetBaseOffset(0)
	if err := l.AppendReplicated(large, 1); err != nil {
		t.Fatal(err)
	}

	full.Store(true)
	for range 3 {
		if err := l.AppendReplicated(copied(100), 1); !errors.Is(err, syscall.ENOSPC) || l.End() != 25 {
			t.Fatalf("%v; the log ends at %d", err, l.End())
		}
	}
	if _, err := os.Stat(segmentPath(l.path, 100, logSuffix)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a segment was left behind: %v", err)
	}

	full.Store(false)
	for _, base := range []int64{25, 95, 100, 105} {
		if err := l.AppendReplicated(copied(base), 1); err != nil {
			t.Fatal(err)
		}
	}
	waitDurable(t, l)

	closeDir(t, d)
	l = openLog(t, openDir(t, path, DirOptions{NodeID: 1}), "topic-0", cfg)
	if b := contents(t, l, 0, l.End()); l.End() != 110 || len(b) != len(large)+4*len(plain(5, 1)) {
		t.Errorf("%d bytes up to offset %d", len(b), l.End())
	}
}

// TestACompactedLogBeginsWhereItDid: a replica of one whose first record is further up than a
// segment reaches still begins at the log start.
func TestACompactedLogBeginsWhereItDid(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", DefaultConfig())
	b := plain(5, 1)
	b.SetBaseOffset(1 << 33)
	if err := l.AppendReplicated(b, 1); err != nil {
		t.Fatal(err)
	}
	if got := contents(t, l, 0, l.End()); l.LocalStart() != 0 || len(got) != len(b) {
		t.Errorf("the log begins at %d and has %d bytes", l.LocalStart(), len(got))
	}
}

// TestAFailedSyncIsToldTwice: the kernel tells of a failed write once, and both the syncer and the
// keeper sync a segment that is being sealed.
func TestAFailedSyncIsToldTwice(t *testing.T) {
	var broken atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Sync && broken.Swap(false) {
			return syscall.EIO
		}
		return nil
	})
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk}), "topic-0", DefaultConfig())
	s := l.view.Load().active()
	broken.Store(true)
	for range 2 {
		if err := s.sync(); !errors.Is(err, syscall.EIO) {
			t.Error(err)
		}
	}
}

// TestAFullDiskIsTrimmed: the last sealed segment has no room for its index files. What lies before
// it goes all the same, and makes some.
func TestAFullDiskIsTrimmed(t *testing.T) {
	var full atomic.Bool
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: fullButForLogs(&full)}), "topic-0",
		DefaultConfig())
	for i := range 4 {
		if i == 3 {
			eventually(t, "index files", func() bool { return l.view.Load().segments[2].sealedOnDisk() })
			full.Store(true)
		}
		mustAppend(t, l, plain(5, 1), 1)
		mustRoll(t, l)
	}
	if n, _, err := l.DeleteBefore(l.End()); n != 3 || err != nil {
		t.Errorf("%d segments went: %v", n, err)
	}
	full.Store(false)
	if n, _, err := l.DeleteBefore(l.End()); n != 1 || err != nil {
		t.Errorf("%d segments went when there was space: %v", n, err)
	}
}

// TestAFullDiskRenamesNothing: what is deleted goes all the same, and compaction waits for space.
func TestAFullDiskRenamesNothing(t *testing.T) {
	var full atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if full.Load() && op.Kind == vfs.Rename {
			return syscall.ENOSPC
		}
		return nil
	})

	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1, FS: disk})
	l := openLog(t, d, "topic-0", compacted())
	for range 4 {
		mustAppend(t, l, plain(5, 1), 1)
		mustRoll(t, l)
	}
	waitDurable(t, l)
	eventually(t, "index files", func() bool { return l.Dirty(l.End(), time.Now()).To == l.End() })

	full.Store(true)
	if _, err := l.Clean(l.Dirty(l.End(), time.Now()), CleanOptions{Now: time.Now(),
		MapBytes: 1 << 20}); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("compaction: %v", err)
	}
	if n, _, err := l.DeleteBefore(5); n != 1 || err != nil || len(contents(t, l, 5, 20)) == 0 {
		t.Errorf("%d segments went: %v", n, err)
	}
	if err := d.Remove(l); err != nil || d.Failure() != nil {
		t.Errorf("removal: %v; the directory: %v", err, d.Failure())
	}
	if left, err := filepath.Glob(filepath.Join(path, "topic-0*")); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

// TestFailedSyncIsNeverTriedAgain: nothing more becomes durable, appends are refused, the owner is
// told once, reads go on, and no clean-shutdown marker is left.
func TestFailedSyncIsNeverTriedAgain(t *testing.T) {
	var broken atomic.Bool
	var syncs, told atomic.Int32
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Sync && broken.Load() {
			syncs.Add(1)
			return syscall.EIO
		}
		return nil
	})

	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1, FS: disk, Failed: func(err error) {
		told.Add(1)
		if !errors.Is(err, syscall.EIO) || !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("failed with %v", err)
		}
	}})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	waitDurable(t, l)
	durable := l.Durable()

	broken.Store(true)
	mustAppend(t, l, plain(5, 1), 1)
	eventually(t, "the owner is told", func() bool { return told.Load() == 1 })
	if _, err := l.Append(plain(5, 1), 1, time.Now()); !errors.Is(err, kerr.KafkaStorageError) {
		t.Fatalf("append after a failed sync: %v", err)
	}
	if l.Durable() != durable {
		t.Fatalf("durable end %d after a failed sync, %d before", l.Durable(), durable)
	}
	if b := contents(t, l, 0, durable); len(b) == 0 {
		t.Fatal("nothing to read")
	}

	broken.Store(false)
	if err := d.Close(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("close: %v", err)
	}
	if syncs.Load() != 1 || told.Load() != 1 {
		t.Fatalf("%d syncs after the failure, told %d times", syncs.Load(), told.Load())
	}

	d = openDir(t, path, DirOptions{NodeID: 1})
	if d.Clean() {
		t.Fatal("a failed directory was marked clean")
	}
}

// TestGroupCommit: appends during a sync join the next one, and a quiet directory makes no system
// calls.
func TestGroupCommit(t *testing.T) {
	var syncs atomic.Int32
	gate := make(chan struct{})
	var holding atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Sync && holding.Load() {
			syncs.Add(1)
			<-gate
		}
		return nil
	})

	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(1, 1), 1)
	waitDurable(t, l)

	holding.Store(true)
	mustAppend(t, l, plain(1, 1), 1)
	eventually(t, "a sync begins", func() bool { return syncs.Load() == 1 })
	for range 100 {
		mustAppend(t, l, plain(1, 1), 1)
	}
	if l.Durable() != 1 {
		t.Fatalf("durable end %d while the sync is held", l.Durable())
	}

	gate <- struct{}{}
	eventually(t, "the first append is durable and a second sync begins", func() bool { return syncs.Load() == 2 })
	if l.Durable() != 2 {
		t.Fatalf("durable end %d: the sync covers what was appended before it", l.Durable())
	}

	gate <- struct{}{}
	waitDurable(t, l)
	holding.Store(false)
	if syncs.Load() != 2 {
		t.Fatalf("%d syncs for 101 appends", syncs.Load())
	}
}

// TestASlowDisk: appends and reads do not wait for a sync, and many logs become durable together,
// not one after the other.
func TestASlowDisk(t *testing.T) { synctest.Test(t, testASlowDisk) }

func testASlowDisk(t *testing.T) {
	const logs, sync = 40, 300 * time.Millisecond
	var slow atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if slow.Load() && (op.Kind == vfs.Sync || op.Kind == vfs.SyncAll) {
			<-time.After(sync)
		}
		return nil
	})

	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk})
	var all []*Log
	for i := range logs {
		all = append(all, openLog(t, d, fmt.Sprint("topic-", i), DefaultConfig()))
	}
	slow.Store(true)
	defer slow.Store(false)

	start := time.Now()
	for _, l := range all {
		mustAppend(t, l, plain(5, 1), 1)
		if b := contents(t, l, 0, l.End()); len(b) == 0 || l.Durable() != 0 {
			t.Fatalf("%d bytes are readable, the durable end is %d", len(b), l.Durable())
		}
	}
	if took := time.Since(start); took > 0 {
		t.Errorf("%d appends took %v: they waited for the disk", logs, took)
	}

	for _, l := range all {
		waitDurable(t, l)
	}
	if took := time.Since(start); took > logs/3*sync {
		t.Errorf("%d logs were durable after %v: one after the other", logs, took)
	}
}

// TestALogIsReadableAfterACrashOnAFullDisk: a killed broker comes back, and there is no room for
// the index files of its sealed segments. They are written when there is.
func TestALogIsReadableAfterACrashOnAFullDisk(t *testing.T) {
	var full atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if full.Load() && op.Kind == vfs.Write && !strings.HasSuffix(op.Path, logSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})

	path := t.TempDir()
	l := openLog(t, openDir(t, path, DirOptions{NodeID: 1, FS: disk}), "topic-0", smallSegments())
	full.Store(true)
	for i := range int32(60) {
		mustAppend(t, l, producerBatch{id: 7, sequence: 5 * i, n: 5}.build(), 1)
	}
	want := contents(t, l, 0, 300)

	killed := filepath.Join(t.TempDir(), "killed")
	if err := os.CopyFS(killed, os.DirFS(path)); err != nil {
		t.Fatal(err)
	}
	d := openDir(t, killed, DirOptions{NodeID: 1, FS: disk})
	l = openLog(t, d, "topic-0", smallSegments())
	if l.Sealed() < 3 || !bytes.Equal(contents(t, l, 0, 300), want) {
		t.Fatalf("%d sealed segments, or other bytes", l.Sealed())
	}
	full.Store(false)
	eventually(t, "index files", func() bool { return l.recoveryPoint() == l.view.Load().active().base })
}
