package commitlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/base/vfs"
)

// futureConfig is a configuration in which a few batches fill a segment, and producers stay.
func futureConfig() Config {
	cfg := smallSegments()
	cfg.SegmentBytes = 600
	cfg.ProducerIDExpiration = 1 << 62
	return cfg
}

// copyAll copies until nothing is missing.
func copyAll(t *testing.T, f *Future) {
	t.Helper()
	for f.Lag() > 0 {
		if _, err := f.Copy(500); err != nil {
			t.Fatal(err)
		}
	}
}

// takePlace takes the last steps of a move, and returns the log in its new directory.
func takePlace(t *testing.T, f *Future) *Log {
	t.Helper()
	if err := f.Name(nil); err != nil {
		t.Fatal(err)
	}
	next, ok, err := f.Replace(1 << 20)
	if err != nil || !ok {
		t.Fatalf("replaced: %v, %v", ok, err)
	}
	if err := f.Commit(); err != nil {
		t.Fatal(err)
	}
	return next
}

// sameLog fails unless both logs give the same answers.
func sameLog(t *testing.T, got *Log, records []byte, was *Log) {
	t.Helper()
	if got.End() != was.End() || got.LogStart() != was.LogStart() || got.FirstSegment() != was.FirstSegment() {
		t.Errorf("the log is [%d, %d) from segment %d on, it was [%d, %d) from %d on", got.LogStart(), got.End(),
			got.FirstSegment(), was.LogStart(), was.End(), was.FirstSegment())
	}
	if !bytes.Equal(contents(t, got, got.LocalStart(), got.End()), records) {
		t.Error("the records are not the same")
	}
	if !slices.Equal(got.Epochs(), was.Epochs()) {
		t.Errorf("leader epochs %v, they were %v", got.Epochs(), was.Epochs())
	}
	if !slices.Equal(got.Producers(), was.Producers()) {
		t.Errorf("producers %+v, they were %+v", got.Producers(), was.Producers())
	}
}

// TestALogMovesWhileItIsWritten: a log with history, an aborted transaction and an epoch without
// records is copied, written to, cut by a new leader and trimmed meanwhile. In its new directory it
// is what it was, and so it is after a restart.
func TestALogMovesWhileItIsWritten(t *testing.T) {
	a := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	b := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l := openLog(t, a, "topic-0", futureConfig())
	sequence := int32(0)
	write := func(epoch int32, batches int) {
		t.Helper()
		for range batches {
			mustAppend(t, l, producerBatch{id: 7, sequence: sequence, n: 2}.build(), epoch)
			sequence += 2
		}
	}
	write(1, 20)
	mustAppend(t, l, producerBatch{id: 8, n: 2, transactional: true}.build(), 1)
	mustAppend(t, l, marker(8, 0, false, 0), 1)

	f, err := b.NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, err := f.Copy(300); err != nil {
			t.Fatal(err)
		}
	}
	write(1, 5)
	copyAll(t, f)
	if err := l.TruncateTo(l.End() - 4); err != nil {
		t.Fatal(err)
	}
	sequence -= 4
	write(3, 6)
	copyAll(t, f)
	if _, _, err := l.DeleteBefore(20); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.SetLogStart(21), l.BecomeLeader(5)); err != nil {
		t.Fatal(err)
	}
	records := contents(t, l, 21, l.End())
	aborted := mustAborted(t, l)

	moved := takePlace(t, f)
	if moved.Dir() != b || a.Has("topic-0") || !b.Has("topic-0") {
		t.Errorf("the log is in %s; the old directory has one: %v", moved.DirPath(), a.Has("topic-0"))
	}
	if _, err := l.Append(plain(1, 1), 5, time.Now()); err == nil {
		t.Error("the old log takes records")
	}
	if !bytes.Equal(contents(t, l, 21, l.End()), records) {
		t.Error("who still reads the old log does not go on in the new one")
	}
	eventually(t, "the copy to count as durable", func() bool { return moved.Durable() == moved.End() })
	closeDir(t, b)

	again := openLog(t, openDir(t, b.Path(), DirOptions{NodeID: 1}), "topic-0", futureConfig())
	if !bytes.Equal(contents(t, again, 21, again.End()), records) ||
		!slices.Equal(again.Epochs(), moved.epochs.below(moved.End())) || // one without records is forgotten
		!slices.Equal(mustAborted(t, again), aborted) {
		t.Errorf("after a restart: epochs %v, aborted %v", again.Epochs(), mustAborted(t, again))
	}
}

// mustAborted lists the aborted transactions of a log.
func mustAborted(t *testing.T, l *Log) []AbortedTxn {
	t.Helper()
	aborted, err := l.Aborted(l.LocalStart(), l.End())
	if err != nil {
		t.Fatal(err)
	}
	return aborted
}

// TestACopyFollowsALogThatIsBegunAnew: a follower's log is thrown away while it is copied, and
// begins behind what its leader has in the bucket.
func TestACopyFollowsALogThatIsBegunAnew(t *testing.T) {
	a := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	b := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l := openLog(t, a, "topic-0", futureConfig())
	mustAppend(t, l, plain(50, 1), 1)
	f, err := b.NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	copyAll(t, f)
	if err := l.Reset(1000, []EpochEntry{{Epoch: 4, StartOffset: 700}}, nil); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(3, 1), 6)
	copyAll(t, f)
	records := contents(t, l, 1000, l.End())
	sameLog(t, takePlace(t, f), records, l)
}

// TestALogIsCutWhileItIsCopied: a new leader has the log cut, which takes a moment. What cannot be
// read of it meanwhile is no reason to give the move up.
func TestALogIsCutWhileItIsCopied(t *testing.T) {
	var f *Future
	var cutting atomic.Bool
	copied := make(chan error, 1)
	disk := vfs.Hooked(func(op vfs.Op) error {
		// A segment has gone, and the log has yet to say that it is shorter.
		if op.Kind != vfs.Truncate || !cutting.Swap(false) {
			return nil
		}
		_, err := f.Copy(500) // repeats the cut, of which the log has told already
		go func() {
			_, err := f.Copy(500)
			copied <- err
		}()
		select {
		case err := <-copied:
			copied <- err
		case <-time.After(50 * time.Millisecond): // it waits for the cut
		}
		return err
	})
	a := openDir(t, t.TempDir(), DirOptions{NodeID: 1, TailBytes: -1, FS: disk})
	l := openLog(t, a, "topic-0", DefaultConfig())
	for i := range 5 {
		if i == 2 {
			mustRoll(t, l)
		}
		mustAppend(t, l, plain(1, 1), 1)
	}
	waitDurable(t, l)
	eventually(t, "index files", l.view.Load().segments[0].sealedOnDisk)
	f, err := openDir(t, t.TempDir(), DirOptions{NodeID: 1}).NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	copyAll(t, f)

	cutting.Store(true)
	if err := errors.Join(l.TruncateTo(2), <-copied); err != nil {
		t.Fatal(err)
	}
	copyAll(t, f)
	records := contents(t, l, 0, 2)
	sameLog(t, takePlace(t, f), records, l)
}

// TestALogThatMovesRemembersItsProducers: a coordinator repeats its order for a marker, a batch
// shows the pass that it got before, and another one overtakes the first of its producer. Consumers
// wait for a marker that is yet to be replicated.
func TestALogThatMovesRemembersItsProducers(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", futureConfig())
	mustAppend(t, l, producerBatch{id: 5, n: 1, transactional: true}.build(), 1)
	mustAppend(t, l, marker(5, 0, true, 1), 1)
	order := MarkerOrder{Coordinator: 8, Number: 3}
	l.TookMarker(5, order, 2)
	l.Debut(6, 0, 10, time.Now())
	_, pass := l.Gate(5, 0)

	f, err := openDir(t, t.TempDir(), DirOptions{NodeID: 1}).NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	copyAll(t, f)
	moved := takePlace(t, f)
	if end, repeated := moved.Repeated(5, order); end != 2 || !repeated {
		t.Errorf("the order is repeated: %t, its marker ends at %d", repeated, end)
	}
	if _, got := moved.Gate(5, 0); got != pass {
		t.Errorf("pass %d, it was %d", got, pass)
	}
	if first := moved.Debut(6, 0, 20, time.Now()); first != 10 {
		t.Errorf("the producer began with %d", first)
	}
	if stable := moved.LastStable(1); stable != 0 {
		t.Errorf("stable up to %d, without the marker", stable)
	}
}

// TestACopyThatHasItsNameIsCut: the last step makes durable all that was copied since the cut.
func TestACopyThatHasItsNameIsCut(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", futureConfig())
	mustAppend(t, l, plain(10, 1), 1)
	mustAppend(t, l, plain(10, 1), 1)
	f, err := openDir(t, t.TempDir(), DirOptions{NodeID: 1}).NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	copyAll(t, f)
	if err := errors.Join(f.Name(nil), l.TruncateTo(10)); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		mustAppend(t, l, plain(5, 1), 2)
	}
	copyAll(t, f)
	if f.durable != 10 {
		t.Errorf("offsets below %d count as durable, and the copy was cut to 10", f.durable)
	}

	records := contents(t, l, 0, l.End())
	next, ok, err := f.Replace(1 << 20)
	if err != nil || !ok {
		t.Fatalf("replaced: %v, %v", ok, err)
	}
	if err := f.Commit(); err != nil {
		t.Fatal(err)
	}
	sameLog(t, next, records, l)
}

// TestRetentionOvertakesACopy: the first segments go while the copy reads one of them. The copy
// begins where the log does from then on.
func TestRetentionOvertakesACopy(t *testing.T) {
	var l *Log
	var reads atomic.Int32 // of segments: the copy looks for the batch, and then reads it
	reads.Store(10)
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind != vfs.Read || !strings.HasSuffix(op.Path, logSuffix) || reads.Add(1) != 2 {
			return nil
		}
		_, _, err := l.DeleteBefore(20)
		return err
	})
	a := openDir(t, t.TempDir(), DirOptions{NodeID: 1, TailBytes: -1, FS: disk})
	l = openLog(t, a, "topic-0", futureConfig())
	for i := range int32(20) {
		mustAppend(t, l, producerBatch{id: 7, sequence: 2 * i, n: 2}.build(), 1)
	}
	f, err := openDir(t, t.TempDir(), DirOptions{NodeID: 1}).NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}

	reads.Store(0)
	copyAll(t, f)
	if l.FirstSegment() == 0 {
		t.Fatal("no segment has gone")
	}
	records := contents(t, l, l.LocalStart(), l.End())
	sameLog(t, takePlace(t, f), records, l)
}

// TestRemovedRecordsMoveWithTheirLog: the disk keeps whole segments and a part of one below the log
// start. The copy gets them, and hides them as the log did.
func TestRemovedRecordsMoveWithTheirLog(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", futureConfig())
	for i := range int32(20) {
		mustAppend(t, l, producerBatch{id: 7, sequence: 2 * i, n: 2}.build(), 1)
	}
	if err := l.SetLogStart(31); err != nil {
		t.Fatal(err)
	}
	f, err := openDir(t, t.TempDir(), DirOptions{NodeID: 1}).NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := f.Copy(500); n == 0 || err != nil {
		t.Fatalf("the copy gets nowhere: %v", err)
	}

	copyAll(t, f)
	records := contents(t, l, l.LocalStart(), l.End())
	sameLog(t, takePlace(t, f), records, l)
}

// TestACompactedLogMoves: compaction leaves gaps, also at the end of what is sealed, and waits
// until the log has moved.
func TestACompactedLogMoves(t *testing.T) {
	a := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	b := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	cfg := futureConfig()
	cfg.Compaction = Compaction{MinDirtyRatio: 0.01, MaxLag: 1 << 62}
	l := openLog(t, a, "topic-0", cfg)
	for range 20 {
		mustAppend(t, l, plain(3, time.Now().UnixMilli()), 1)
	}
	mustRoll(t, l)
	waitDurable(t, l)
	eventually(t, "sealed segments", func() bool { return l.Dirty(l.End(), time.Now()).To == l.End() })
	if done, err := l.Clean(l.Dirty(l.End(), time.Now()), CleanOptions{Now: time.Now(),
		MapBytes: 1 << 20}); err != nil || done.Removed == 0 {
		t.Fatalf("%+v, %v", done, err)
	}
	mustAppend(t, l, plain(3, time.Now().UnixMilli()), 1)
	mustRoll(t, l)

	f, err := b.NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	waitDurable(t, l)
	eventually(t, "something to compact", func() bool { return l.Dirty(l.End(), time.Now()).Bytes > 0 })
	if l.Dirty(l.End(), time.Now()).Due {
		t.Error("the log is to be compacted while it is copied")
	}
	copyAll(t, f)
	records := contents(t, l, 0, l.End())
	sameLog(t, takePlace(t, f), records, l)
}

// TestAMoveThatIsGivenUpLeavesNothing: neither in the directory that the log was to go to, nor in
// the one where it stays.
func TestAMoveThatIsGivenUpLeavesNothing(t *testing.T) {
	for _, named := range []bool{false, true} {
		a := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
		b := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
		cfg := futureConfig()
		cfg.FileDeleteDelay = 0
		l := openLog(t, a, "topic-0", cfg)
		mustAppend(t, l, plain(5, 1), 1)
		f, err := b.NewFuture(l)
		if err != nil {
			t.Fatal(err)
		}
		copyAll(t, f)
		if named {
			err = f.Name(nil)
		}
		if err != nil {
			t.Fatal(err)
		}

		f.Abandon()
		mustAppend(t, l, plain(5, 1), 1)
		eventually(t, "no leftovers", func() bool { return len(directories(t, b.Path())) == 0 })
		if left := directories(t, a.Path()); !slices.Equal(left, []string{"topic-0"}) {
			t.Errorf("the old directory has %v", left)
		}
	}
}

// TestAnInterruptedCopyIsRemembered: the next start finds out what was to be moved here.
func TestAnInterruptedCopyIsRemembered(t *testing.T) {
	a := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	b := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l := openLog(t, a, "with.dots-and-7", DefaultConfig())
	mustAppend(t, l, plain(5, 1), 1)
	f, err := b.NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	closeDir(t, b)
	next := openDir(t, b.Path(), DirOptions{NodeID: 1})
	if got := next.Interrupted(); !slices.Equal(got, []string{"with.dots-and-7"}) || next.Len() != 0 {
		t.Errorf("interrupted: %v; %d logs", got, next.Len())
	}
	eventually(t, "no leftovers", func() bool { return len(directories(t, b.Path())) == 0 })
}

// directories lists the directories in path.
func directories(t *testing.T, path string) (names []string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(path, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range found {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			names = append(names, strings.TrimPrefix(name, path+"/"))
		}
	}
	return names
}
