package commitlog

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// A bucketful is what a bucket has of a log: its sealed segments.
type bucketful struct {
	segments []Earlier
	bytes    [][]byte
	epochs   []EpochEntry
	items    []item // below end
	end      int64
}

// upload reads all sealed segments of l.
func upload(t *testing.T, l *Log) (b bucketful) {
	t.Helper()
	for _, s := range l.Segments() {
		if !s.Sealed {
			break
		}
		sealed, err := l.OpenSealed(s.BaseOffset, s.BaseOffset)
		if err != nil {
			t.Fatal(err)
		}
		data := make([]byte, sealed.Bytes)
		if _, err := sealed.Log.ReadAt(data, 0); err != nil && err != io.EOF {
			t.Fatal(err)
		}
		b.segments = append(b.segments, Earlier{BaseOffset: s.BaseOffset, EndOffset: s.EndOffset, Bytes: s.Bytes,
			TxnIndex: sealed.TxnIndex, ProducerSnapshot: sealed.ProducerSnapshot})
		b.bytes = append(b.bytes, data)
		b.epochs = sealed.Epochs
		b.end = s.EndOffset
		sealed.Release()
	}
	b.items = slices.DeleteFunc(items(t, l), func(i item) bool { return i.offset >= b.end })
	return b
}

// earlier returns segment i.
func (b *bucketful) earlier(i int) iter.Seq2[Earlier, error] { return b.backward(i, i) }

// backward returns the segments from newest down to oldest.
func (b *bucketful) backward(newest, oldest int) iter.Seq2[Earlier, error] {
	return func(yield func(Earlier, error) bool) {
		for i := newest; i >= oldest; i-- {
			e := b.segments[i]
			e.Log = bytes.NewReader(b.bytes[i])
			if !yield(e, nil) {
				return
			}
		}
	}
}

// compactedLog returns a log that was compacted, and written to after that: keys, tombstones and an
// aborted transaction.
func compactedLog(t *testing.T) *Log {
	t.Helper()
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	rnd := rand.New(rand.NewPCG(7, 0))
	writeKeys(t, l, rnd, 60)
	mustAppend(t, l, producerBatch{id: 5, n: 1, transactional: true}.build(), 1)
	mustRoll(t, l)
	clean(t, l, time.UnixMilli(1_700_000_000_000), 1<<20)
	mustAppend(t, l, marker(5, 0, false, 1), 1)
	writeKeys(t, l, rnd, 60)
	mustRoll(t, l)
	return l
}

// TestALogComesBackInParts: a log that began at the end of what the bucket has gets all of it back,
// from the newest segment to the oldest, over a restart. It has the same records then, the same
// aborted transactions, and is compacted as a whole.
func TestALogComesBackInParts(t *testing.T) {
	was := compactedLog(t)
	b := upload(t, was)
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", compacted())
	if err := l.Reset(b.end, b.epochs, b.segments[len(b.segments)-1].ProducerSnapshot); err != nil {
		t.Fatal(err)
	}

	for i := len(b.segments) - 1; i >= 0; i-- {
		if err := l.Prepend(b.earlier(i)); err != nil {
			t.Fatal(err)
		}
		want := slices.DeleteFunc(slices.Clone(b.items), func(x item) bool { return x.offset < l.LocalStart() })
		if l.LocalStart() != b.segments[i].BaseOffset || !slices.Equal(items(t, l), want) {
			t.Fatalf("the log has %d records from offset %d on, want %d from %d on", len(items(t, l)), l.LocalStart(),
				len(want), b.segments[i].BaseOffset)
		}
		if i == len(b.segments)/2 {
			closeDir(t, d)
			d = openDir(t, path, DirOptions{NodeID: 1})
			l = openLog(t, d, "topic-0", compacted())
		}
	}

	if got, want := mustAborted(t, l), mustAborted(t, was); !slices.Equal(got, want) {
		t.Errorf("aborted: %v, want %v", got, want)
	}
	mustAppend(t, l, plain(1, 1_600_000_000_000), 7)
	clean(t, l, time.UnixMilli(1_700_000_000_000), 1<<20)
	got := slices.DeleteFunc(items(t, l), func(x item) bool { return x.offset >= b.end })
	if want := survivors(b.items, b.end, false); !slices.Equal(got, want) {
		t.Errorf("compaction leaves %d records, want %d", len(got), len(want))
	}
}

// TestAPartThatIsThereAlready: the bucket's segments need not end where the log begins.
func TestAPartThatIsThereAlready(t *testing.T) {
	was := compactedLog(t)
	b := upload(t, was)
	i := len(b.segments) - 1
	batches := batchesIn(t, b.bytes[i])
	at := batches[len(batches)/2].BaseOffset()
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	if err := l.Reset(at, b.epochs, nil); err != nil {
		t.Fatal(err)
	}
	if err := l.Prepend(b.earlier(i)); err != nil {
		t.Fatal(err)
	}
	want := slices.DeleteFunc(slices.Clone(b.items), func(x item) bool {
		return x.offset < b.segments[i].BaseOffset || x.offset >= at
	})
	if got := items(t, l); !slices.Equal(got, want) || l.End() != at {
		t.Errorf("%d records up to %d, want %d up to %d", len(got), l.End(), len(want), at)
	}
	if err := l.Prepend(b.earlier(0)); !errors.Is(err, kerr.OffsetOutOfRange) && len(b.segments) > 2 {
		t.Errorf("a gap is let in: %v", err)
	}
}

// TestDamageIsNotBroughtBack: what the bucket sends has to be what was written. The sound
// segments behind a damaged one do not come back without it.
func TestDamageIsNotBroughtBack(t *testing.T) {
	b := upload(t, compactedLog(t))
	i := len(b.segments) - 1
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	if err := l.Reset(b.end, b.epochs, nil); err != nil {
		t.Fatal(err)
	}
	sound := bytes.Clone(b.bytes[i-1])
	b.bytes[i-1][len(sound)/2] ^= 1
	if err := l.Prepend(b.backward(i, 0)); err == nil || l.LocalStart() != b.end {
		t.Errorf("the log begins at %d: %v", l.LocalStart(), err)
	}
	if left, _ := filepath.Glob(filepath.Join(l.path, "*"+cleanedSuffix)); len(left) > 0 {
		t.Errorf("left on the disk: %v", left)
	}
	b.bytes[i-1] = sound
	if err := l.Prepend(b.backward(i, 0)); err != nil || l.LocalStart() != 0 {
		t.Errorf("the log begins at %d: %v", l.LocalStart(), err)
	}
}

// TestPowerLossWhileALogComesBack cuts the power after every file operation: the log has all of
// the segments or none, and compaction takes every key into account.
func TestPowerLossWhileALogComesBack(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	testenv.NoRace(t)
	b := upload(t, compactedLog(t))
	root := t.TempDir()
	now := time.UnixMilli(1_700_000_000_000)
	j := crashfs.NewJournal(root)
	l := openLog(t, openDir(t, root, DirOptions{ClusterID: "c", NodeID: 1, FS: j.FS()}), "topic-0", compacted())
	if err := l.Reset(b.end, b.epochs, b.segments[len(b.segments)-1].ProducerSnapshot); err != nil {
		t.Fatal(err)
	}

	// What follows was compacted before, and the checkpoint says so.
	writeKeys(t, l, rand.New(rand.NewPCG(8, 0)), 40)
	mustRoll(t, l)
	clean(t, l, now, 1<<20)
	if err := l.dir.writeCheckpoints(); err != nil {
		t.Fatal(err)
	}
	all := append(slices.Clone(b.items), items(t, l)...)
	end := l.End()
	from := j.Len()
	if err := l.Prepend(b.backward(len(b.segments)-1, 0)); err != nil {
		t.Fatal(err)
	}

	crashEach(t, j, from, func(when, path string, _ int) { checkComesBack(t, when, path, all, b.end, end) })
}

func checkComesBack(t *testing.T, when, path string, all []item, first, end int64) {
	t.Helper()
	l, closeAll := openCrashed(t, when, path, compacted())
	defer closeAll()
	if start := l.LocalStart(); start != 0 && start != first {
		t.Fatalf("%s: the log begins at %d, between 0 and %d", when, start, first)
	}
	have := slices.DeleteFunc(slices.Clone(all), func(i item) bool { return i.offset < l.LocalStart() })
	if got := items(t, l); l.End() != end || !slices.Equal(got, have) {
		t.Fatalf("%s: %d records from %d to %d, want %d to %d", when, len(got), l.LocalStart(), l.End(), len(have), end)
	}

	mustAppend(t, l, plain(1, 1_600_000_000_000), 7)
	mustRoll(t, l)
	clean(t, l, time.UnixMilli(1_700_000_000_000), 1<<20)
	got := slices.DeleteFunc(items(t, l), func(i item) bool { return i.offset >= end })
	if want := survivors(have, end, false); !slices.Equal(got, want) {
		t.Fatalf("%s: compaction leaves %d records, want %d", when, len(got), len(want))
	}
}

// TestNobodyCompactsALogThatIsHeld, and whoever compacts it cannot be disturbed.
func TestNobodyCompactsALogThatIsHeld(t *testing.T) {
	l := compactedLog(t)
	waitDurable(t, l)
	release, ok := l.HoldCompaction()
	if !ok {
		t.Fatal("nobody compacts it")
	}
	if _, again := l.HoldCompaction(); again {
		t.Error("it is held twice")
	}
	now := time.UnixMilli(1_700_000_000_000)
	if d := l.Dirty(l.End(), now); d.Due {
		t.Errorf("%+v is due", d)
	}
	if done := clean(t, l, now, 1<<20); done.To != done.From {
		t.Errorf("compacted: %+v", done)
	}

	release()
	if d := l.Dirty(l.End(), now); !d.Due {
		t.Errorf("%+v is not due", d)
	}
	_, err := l.Clean(l.Dirty(l.End(), now), CleanOptions{Now: now, MapBytes: 1 << 20, Throttle: func(int) error {
		if _, ok := l.HoldCompaction(); ok {
			return errors.New("held under a pass")
		}
		return nil
	}})
	if err != nil {
		t.Error(err)
	}
}

// TestRemovedSegmentsDoNotPutCompactionOff: most of the log lies below its start, and waits for an
// upload. All that clients can read is dirty.
func TestRemovedSegmentsDoNotPutCompactionOff(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	for range 5 {
		mustAppend(t, l, plain(1, 1_600_000_000_000), 1)
		mustRoll(t, l)
	}
	waitDurable(t, l)
	if err := l.SetLogStart(3); err != nil {
		t.Fatal(err)
	}
	eventually(t, "index files", func() bool { return l.Dirty(l.End(), time.Now()).To == l.End() })
	if d := l.Dirty(l.End(), time.Now()); d.Ratio != 1 {
		t.Errorf("%+v", d)
	}
}

// TestANewSegmentWaitsForItsUpload: it is compacted when the bucket had time to take all of it.
// Many small ones are compacted together although little of the log is dirty.
func TestANewSegmentWaitsForItsUpload(t *testing.T) {
	cfg := compacted()
	cfg.Compaction.UploadTime = time.Hour
	cfg.Compaction.MinDirtyRatio = 1
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", cfg)
	for i := range manySegments {
		mustAppend(t, l, plain(1, 1_600_000_000_000), 1)
		mustRoll(t, l)
		if soon := time.Now().Add(2 * time.Hour); i == manySegments-2 {
			waitDurable(t, l)
			if d := l.Dirty(l.End(), soon); d.Due {
				t.Errorf("%+v is due, with %d segments", d, i+1)
			}
		}
	}
	waitDurable(t, l)
	eventually(t, "index files", func() bool { return l.Dirty(l.End(), time.Now().Add(2*time.Hour)).To == l.End() })
	if d := l.Dirty(l.End(), time.Now().Add(2*time.Hour)); !d.Due {
		t.Errorf("%+v is not due", d)
	}
	if d := l.Dirty(l.End(), time.Now()); d.To > 0 {
		t.Errorf("%+v: the bucket had no time", d)
	}
}
