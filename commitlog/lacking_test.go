package commitlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"varve/commitlog/record"
	"varve/internal/test/crashfs"
)

// checkLacking compares what a log lacks; want -1: nothing.
func checkLacking(t *testing.T, when string, l *Log, want int64) {
	t.Helper()
	if at, lacking := l.Lacking(); lacking != (want >= 0) || lacking && at != want {
		t.Errorf("%s: lacks offset %d (%v), not %d; the log ends at %d", when, at, lacking, want, l.End())
	}
}

// cutFile cuts a file where its process had it longer: a disk that did not keep what it had
// acknowledged.
func cutFile(t *testing.T, path string, size int64) {
	t.Helper()
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
}

// TestTheLastBatchIsRotten: nothing behind it proves that it was there, so the saved high watermark
// decides. Below it, its offsets stay taken.
func TestTheLastBatchIsRotten(t *testing.T) {
	for _, c := range []struct{ highWatermark, end, lacks int64 }{{117, 117, -1}, {120, 120, 117}} {
		k := kill(t, DefaultConfig(), c.highWatermark)
		l := k.opened(t, DirOptions{}, func(path string) { flip(t, path, k.positions[39]+70, 1) })
		if l.End() != c.end {
			t.Errorf("high watermark %d: the log ends at %d", c.highWatermark, l.End())
		}
		checkLacking(t, "opened", l, c.lacks)
	}
}

// TestAShortLogIsALoss: the log ends below what was saved as acknowledged, between batches or
// within one, or in zeros. With durability async nothing was known to be on the disk.
func TestAShortLogIsALoss(t *testing.T) {
	k := kill(t, DefaultConfig(), 100)
	for name, damage := range map[string]func(path string){
		"a batch's end": func(path string) { cutFile(t, path, k.positions[20]) },
		"half a batch":  func(path string) { cutFile(t, path, k.positions[20]+70) },
		"zeros":         func(path string) { zero(t, path, k.positions[20], k.l.Size()) },
	} {
		l := k.opened(t, DirOptions{}, damage)
		if l.End() != 60 {
			t.Errorf("%s: the log ends at %d", name, l.End())
		}
		checkLacking(t, name, l, 60)
		checkLacking(t, name+", async", k.opened(t, DirOptions{Durability: Async}, damage), -1)
	}
	checkLacking(t, "above the high watermark", k.opened(t, DirOptions{},
		func(path string) { cutFile(t, path, k.positions[34]) }), -1)
}

// TestCopiedFromTheLeader: a replica that lacks something truncates its log there and copies what
// follows. It lacks nothing when it is as far as it was, and a truncation after that takes nothing
// that it lacks.
func TestCopiedFromTheLeader(t *testing.T) {
	k := kill(t, DefaultConfig(), 100)
	for name, damage := range map[string]func(path string){
		"a rotten length": func(path string) { flip(t, path, k.positions[20]+lengthAt+2, 1) },
		"a short log":     func(path string) { cutFile(t, path, k.positions[20]) },
	} {
		for _, to := range []int64{60, 110} { // what the replica lacks, or where its history and the leader's part
			l := k.opened(t, DirOptions{}, damage)
			if err := l.TruncateTo(to); err != nil {
				t.Fatal(err)
			}
			if l.End() != 60 {
				t.Fatalf("%s: truncated to %d: the log ends at %d, and still has the damage", name, to, l.End())
			}
			checkLacking(t, name+", truncated", l, 60)

			for _, b := range k.all[20:] {
				if err := l.AppendReplicated(slices.Clone(b), 2); err != nil {
					t.Fatal(err)
				}
				if end := l.End(); end < 100 {
					checkLacking(t, name+", on its way", l, end)
				} else {
					checkLacking(t, name+", copied", l, -1)
				}
			}

			if !bytes.Equal(contents(t, l, 0, l.End()), slices.Concat(k.all...)) {
				t.Errorf("%s: the log has other bytes than the leader", name)
			}
			if err := l.TruncateTo(90); err != nil {
				t.Fatal(err)
			}
			checkLacking(t, name+", another leader", l, -1)
		}
	}
}

// TestNothingIsLackedAnyMore: by a leader whose history ends earlier, a log that is begun anew, a
// log start above the damage, and a repair.
func TestNothingIsLackedAnyMore(t *testing.T) {
	k := kill(t, DefaultConfig(), 100)
	var sound []byte
	for name, end := range map[string]func(l *Log) error{
		"another history": func(l *Log) error { return l.TruncateTo(30) },
		"begun anew":      func(l *Log) error { return l.Reset(10, nil, nil) },
		"deleted":         func(l *Log) error { return l.SetLogStart(63) },
		"repaired":        func(l *Log) error { return l.Repair(0, bytes.NewReader(sound)) },
	} {
		l := k.opened(t, DirOptions{}, func(path string) {
			var err error
			if sound, err = os.ReadFile(path); err != nil {
				t.Fatal(err)
			}
			flip(t, path, k.positions[20]+70, 1)
		})
		checkLacking(t, "opened", l, 60)
		if err := end(l); err != nil {
			t.Fatal(err)
		}
		checkLacking(t, name, l, -1)
	}
}

// TestDamageIsRemembered: also after another kill, and after a clean stop, a log knows what it
// lacks, until it is repaired.
func TestDamageIsRemembered(t *testing.T) {
	k := kill(t, DefaultConfig(), 0)
	l := k.opened(t, DirOptions{}, func(path string) { flip(t, path, k.positions[20]+70, 1) })
	path := l.dir.path
	for start := range int32(4) {
		mustAppend(t, l, producerBatch{id: 7, sequence: 120 + start*3, n: 3}.build(), 9)
		waitDurable(t, l)
		closeDir(t, l.dir)
		if start%2 == 0 { // the marker is what a killed process does not leave
			if err := os.Remove(filepath.Join(path, cleanName)); err != nil {
				t.Fatal(err)
			}
		}
		l = openLog(t, openDir(t, path, DirOptions{NodeID: 1, TailBytes: -1}), "topic-0", DefaultConfig())
		checkLacking(t, "opened again", l, 60)
		if served, refused := readSound(t, l); len(served) != 40+int(start) || refused != 3 ||
			l.End() != 123+3*int64(start) {
			t.Errorf("start %d: %d batches are served, %d offsets refused, the log ends at %d", start, len(served),
				refused, l.End())
		}
	}
}

// TestARottenMarkerEndsItsTransaction: a bit of the marker that aborted a transaction is wrong, and
// the process was killed. The transaction stays aborted: consumers that read what is committed
// would wait for ever else, or see its records.
func TestARottenMarkerEndsItsTransaction(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, producerBatch{id: 5, n: 3, transactional: true}.build(), 0)
	mustAppend(t, l, marker(5, 0, false, 1), 0)
	mustAppend(t, l, plain(3, 1), 0)
	want, err := l.Aborted(0, l.End())
	if err != nil || len(want) != 1 {
		t.Fatal(want, err)
	}
	positions := batchPositions(t, l.view.Load().active())
	closeDir(t, d)

	// A killed process leaves none of these.
	for _, name := range []string{filepath.Join(path, cleanName), segmentPath(l.path, 0, txnSuffix),
		segmentPath(l.path, l.End(), snapshotSuffix)} {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	flip(t, segmentPath(l.path, 0, logSuffix), positions[1]+record.HeaderSize+3, 1)

	l = openLog(t, openDir(t, path, DirOptions{NodeID: 1, TailBytes: -1}), "topic-0", DefaultConfig())
	checkLacking(t, "opened", l, 3)
	if offset, open := l.FirstUnstable(); open {
		t.Errorf("a transaction is open at %d", offset)
	}
	if got, err := l.Aborted(0, l.End()); err != nil || !slices.Equal(got, want) {
		t.Errorf("aborted: %+v, %v, not %+v", got, err, want)
	}
}

// TestPowerLossUnderTheTruncationOfDamage: a replica cuts its log at the damage, and the power
// fails. The log is there as it was, or ends at the damage: no segment from behind the cut comes
// back without what was before it.
func TestPowerLossUnderTheTruncationOfDamage(t *testing.T) {
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	d := openDir(t, root, DirOptions{NodeID: 1, FS: j.FS()})
	l := openLog(t, d, "topic-0", DefaultConfig())
	for range 10 {
		mustAppend(t, l, plain(3, 1), 0)
	}

	at := batchPositions(t, l.view.Load().active())[5] + 70
	if err := errors.Join(d.Close(), j.FS().Remove(filepath.Join(root, cleanName))); err != nil {
		t.Fatal(err)
	}
	file, err := j.FS().OpenWrite(segmentPath(l.path, 0, logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.WriteAt([]byte{0xff}, at)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		t.Fatal(err)
	}

	d = openDir(t, root, DirOptions{NodeID: 1, FS: j.FS()})
	l = openLog(t, d, "topic-0", DefaultConfig())
	mustAppend(t, l, plain(3, 1), 0)
	waitDurable(t, l)
	if err := d.SaveHighWatermarks(map[string]int64{"topic-0": 33}); err != nil {
		t.Fatal(err)
	}

	from := j.Len()
	if err := l.TruncateTo(15); err != nil {
		t.Fatal(err)
	}

	for n := from; n <= j.Len(); n++ {
		path := filepath.Join(t.TempDir(), "dir")
		if err := j.Crash(n, path, nil); err != nil {
			t.Fatal(err)
		}
		l := openLog(t, openDir(t, path, DirOptions{NodeID: 1, TailBytes: -1}), "topic-0", DefaultConfig())
		checkLacking(t, "after the power loss", l, 15)
		if served, _ := readSound(t, l); l.End() == 15 && len(served) != 5 || l.End() == 30 && len(served) != 9 ||
			l.End() == 33 && len(served) != 10 {
			t.Errorf("operation %d: the log ends at %d, and %d batches are served", n, l.End(), len(served))
		}
	}
}

// TestAHighWatermarkOutlivesTheOpening: a broker saves the high watermarks of the logs that it has,
// while it opens others. The power fails before it is at the next ones. What was saved of a log
// that it was just opening has to be known still, or the loss of its end would go unnoticed.
func TestAHighWatermarkOutlivesTheOpening(t *testing.T) {
	k := kill(t, DefaultConfig(), 100)
	d := k.l.dir
	if err := d.SaveHighWatermarks(map[string]int64{"topic-1": 5}); err != nil {
		t.Fatal(err)
	}
	l := k.opened(t, DirOptions{}, func(path string) { cutFile(t, path, k.positions[20]) })
	checkLacking(t, "after the power loss", l, 60)
}
