package commitlog

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"varve/commitlog/record"
	"varve/internal/test/crashfs"
)

// TestDamageTakesNothingElseWithIt: after a power loss, a sealed segment below the recovery point
// is found damaged while its index is made anew. It keeps its sound batches, what follows it stays,
// idempotent producers go on, and the bucket's copy repairs it.
func TestDamageTakesNothingElseWithIt(t *testing.T) {
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	l := openLog(t, openDir(t, root, DirOptions{NodeID: 1, FS: j.FS()}), "topic-0", smallSegments())
	for i := range int32(40) {
		mustAppend(t, l, producerBatch{id: 7, sequence: i * 3, n: 3}.build(), i/15)
	}
	waitDurable(t, l)
	eventually(t, "index files", func() bool {
		return l.view.Load().segments[1].sealedOnDisk() && l.recoveryPoint() == l.view.Load().active().base
	})
	if err := l.dir.writeCheckpoints(); err != nil {
		t.Fatal(err)
	}

	all := contents(t, l, 0, l.End())
	end := l.End()
	s := l.view.Load().segments[1]
	positions := batchPositions(t, s)
	last := positions[len(positions)-1]

	for name, at := range map[string]int64{
		"a record of the first batch": 80, "a length": positions[1] + 9, "the length of the last batch": last + 10,
		"a format": positions[1] + 16, "a base offset": positions[2] + 7,
		"a record of the last batch": s.bytes() - 3,
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "dir")
			if err := j.Crash(j.Len(), path, rand.New(rand.NewPCG(1, 2))); err != nil {
				t.Fatal(err)
			}

			file := segmentPath(filepath.Join(path, "topic-0"), s.base, logSuffix)
			sound, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			flip(t, file, at, 0x22)
			// Recovery does not scan the segment while it has its index.
			if err := os.Remove(segmentPath(filepath.Dir(file), s.base, indexSuffix)); err != nil {
				t.Fatal(err)
			}

			l := openLog(t, openDir(t, path, DirOptions{NodeID: 1, TailBytes: -1}), "topic-0", smallSegments())
			served, refused := readSound(t, l)
			if damaged := l.Damaged(); l.End() != end || len(damaged) != 1 || damaged[0].BaseOffset != s.base ||
				refused == 0 || len(served) < 40-4 {
				t.Fatalf("the log ends at %d of %d, %d batches of 40 are served, damaged: %+v", l.End(), end,
					len(served), damaged)
			}

			if a := mustAppend(t, l, producerBatch{id: 7, sequence: 120, n: 3}.build(), 9); a.BaseOffset != end {
				t.Errorf("appended at %d", a.BaseOffset)
			}
			if err := l.Repair(s.base, bytes.NewReader(sound)); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(contents(t, l, 0, end), all) || len(l.Damaged()) > 0 {
				t.Error("it is not repaired")
			}
		})
	}
}

// TestDamageInTheLastSegment: after a clean stop all of it was complete, too: it is sealed as it
// is, and the log goes on behind it.
func TestDamageInTheLastSegment(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	for i := range int32(20) {
		mustAppend(t, l, producerBatch{id: 7, sequence: i, n: 1}.build(), 0)
	}
	closeDir(t, d)

	file := segmentPath(l.path, 0, logSuffix)
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	flip(t, file, info.Size()/2+9, 0x22)
	if err := os.Remove(segmentPath(l.path, 0, indexSuffix)); err != nil {
		t.Fatal(err)
	}

	for restart := range int64(3) {
		d = openDir(t, path, DirOptions{NodeID: 1, TailBytes: -1})
		l = openLog(t, d, "topic-0", DefaultConfig())
		if l.End() != 20+restart {
			t.Fatalf("start %d: the log ends at %d", restart, l.End())
		}
		if served, refused := readSound(t, l); refused == 0 || refused > 2 || len(served)+refused != 20+int(restart) {
			t.Errorf("start %d: %d batches are served, %d refused", restart, len(served), refused)
		}

		var b record.Batch = producerBatch{id: 7, sequence: 20 + int32(restart), n: 1}.build()
		if a := mustAppend(t, l, b, 1); a.BaseOffset != 20+restart {
			t.Errorf("start %d: appended at %d", restart, a.BaseOffset)
		}
		closeDir(t, d)
	}
}

// TestAFileIsPutBackAfterRecovery: recovery cannot read the only batch of a transaction, so the
// segment after the next does not list its abort. An operator puts the file back from a copy.
func TestAFileIsPutBackAfterRecovery(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, producerBatch{id: 7, n: 3, transactional: true}.build(), 0)
	mustAppend(t, l, plain(1, 1_600_000_000_000), 0)
	mustRoll(t, l)
	mustAppend(t, l, plain(1, 1_600_000_000_000), 0)
	mustRoll(t, l)
	mustAppend(t, l, marker(7, 0, false, 0), 0)
	mustRoll(t, l)
	waitDurable(t, l)
	if err := d.SaveHighWatermarks(map[string]int64{"topic-0": l.End()}); err != nil {
		t.Fatal(err)
	}
	closeDir(t, d)

	file := segmentPath(l.path, 0, logSuffix)
	sound, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	abortsAfter := func(remove ...string) int {
		t.Helper()
		for _, name := range remove {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
		d := openDir(t, path, DirOptions{NodeID: 1})
		defer closeDir(t, d)
		aborted, err := openLog(t, d, "topic-0", DefaultConfig()).Aborted(0, 3)
		if err != nil {
			t.Fatal(err)
		}
		return len(aborted)
	}

	// The crash has come before the indexes and the snapshots were written.
	for at := range int64(8) {
		flip(t, file, 40+at, 0x22)
	}
	unwritten := []string{segmentPath(l.path, 0, indexSuffix)}
	for _, base := range []int64{4, 5} {
		unwritten = append(unwritten, segmentPath(l.path, base, indexSuffix), segmentPath(l.path, base, snapshotSuffix))
	}
	if n := abortsAfter(unwritten...); n != 0 {
		t.Fatalf("recovery knows %d aborts without the batch", n)
	}

	if err := os.WriteFile(file, sound, 0o644); err != nil {
		t.Fatal(err)
	}
	if n := abortsAfter(); n != 1 {
		t.Errorf("%d aborts are listed with the batch", n)
	}
}

// TestAScanWithoutItsSnapshotChangesNoLaterIndex: the first segment that is left has lost its index
// and the snapshot before it. So its scan does not know of a transaction that began earlier.
func TestAScanWithoutItsSnapshotChangesNoLaterIndex(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	for _, batch := range [][]byte{producerBatch{id: 7, n: 1, transactional: true}.build(),
		plain(1, 1_600_000_000_000), marker(7, 0, false, 0)} {
		mustAppend(t, l, batch, 0)
		mustRoll(t, l)
	}
	closeDir(t, d)

	for _, name := range []string{segmentPath(l.path, 0, logSuffix), segmentPath(l.path, 1, snapshotSuffix),
		segmentPath(l.path, 1, indexSuffix)} {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	l = openLog(t, openDir(t, path, DirOptions{NodeID: 1}), "topic-0", DefaultConfig())
	if aborted, err := l.Aborted(1, 3); err != nil || len(aborted) != 1 {
		t.Errorf("the log lists %+v: %v", aborted, err)
	}
}
