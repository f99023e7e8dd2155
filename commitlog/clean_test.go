package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/internal/test/testenv"
)

// compacted is the configuration of a small compacted log.
func compacted() Config {
	cfg := smallSegments()
	cfg.SegmentBytes = 2000
	cfg.ProducerIDExpiration = 1 << 62
	cfg.Compaction = Compaction{MinDirtyRatio: 0, DeleteRetention: time.Hour}
	return cfg
}

// clean runs one pass over everything sealed, at now.
func clean(t testing.TB, l *Log, now time.Time, mapBytes int64) Cleaned {
	t.Helper()
	waitDurable(t, l)
	eventually(t, "index files", func() bool {
		v := l.view.Load()
		return !slices.ContainsFunc(v.segments[:len(v.segments)-1], func(s *segment) bool { return !s.sealedOnDisk() })
	})
	done, err := l.Clean(l.Dirty(l.End(), now), CleanOptions{Now: now, MapBytes: mapBytes})
	if err != nil {
		t.Fatal(err)
	}
	return done
}

// item is a record as a consumer sees it.
type item struct {
	offset, timestamp int64
	key, value        string
	tombstone         bool
}

// items reads all records of a log but the aborted ones and the markers.
func items(t testing.TB, l *Log) (out []item) {
	t.Helper()
	aborted, err := l.Aborted(0, l.End())
	if err != nil {
		t.Fatal(err)
	}
	txns := newCleanTxns(aborted, 0)
	for _, b := range batchesIn(t, contents(t, l, l.LocalStart(), l.End())) {
		if !b.CheckCRC() {
			t.Fatal("a damaged batch is served")
		}
		if b.Control() {
			if _, _, err := txns.marker(b); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if aborted := txns.data(b); aborted {
			continue
		}

		if err := b.Walk(0, func(r *record.Record) error {
			out = append(out, item{r.Offset(b), r.Timestamp(b), string(r.Key), string(r.Value), r.Value == nil})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return out
}

// survivors is what compaction of all below dirtyEnd must leave of items: the last of each key, and
// nothing that was not there. gone: so are the tombstones.
func survivors(all []item, dirtyEnd int64, gone bool) []item {
	last := map[string]int64{}
	for _, i := range all {
		if i.offset < dirtyEnd {
			last[i.key] = i.offset
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(i item) bool {
		return i.offset < dirtyEnd && (i.offset < last[i.key] || gone && i.tombstone)
	})
}

// writeKeys appends n batches of a few records of some keys, in every codec, now and then without a
// value.
func writeKeys(t testing.TB, l *Log, rnd *rand.Rand, n int) {
	t.Helper()
	for i := range n {
		b := record.NewBuilder()
		b.Codec = record.Codec(rnd.IntN(5))
		for range 1 + rnd.IntN(5) {
			key := fmt.Appendf(nil, "key %d", rnd.IntN(40))
			value := fmt.Appendf(nil, "value %d of %s", i, bytes.Repeat([]byte("x"), rnd.IntN(60)))
			if rnd.IntN(6) == 0 {
				value = nil
			}
			b.Add(1_600_000_000_000+rnd.Int64N(1000), key, value)
		}
		mustAppend(t, l, b.Build(), 1)
	}
}

// TestCompactionKeepsTheLastOfEachKey compares passes over a growing log with what must survive,
// before and after a restart, and with so little memory that a pass takes only some of the keys.
func TestCompactionKeepsTheLastOfEachKey(t *testing.T) {
	for _, mapBytes := range []int64{1 << 20, 1} {
		t.Run(fmt.Sprint(mapBytes), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
			path := t.TempDir()
			now := time.UnixMilli(1_700_000_000_000)
			d := openDir(t, path, DirOptions{NodeID: 1})
			l := openLog(t, d, "topic-0", compacted())

			for round := range 4 {
				writeKeys(t, l, rnd, 100)
				all := items(t, l)
				end := l.view.Load().active().base
				bytes := l.Size()
				for l.compacted.Load() < end {
					done := clean(t, l, now, mapBytes)
					if done.To <= done.From {
						t.Fatalf("no progress: %+v", done)
					}
				}

				want := survivors(all, end, false)
				if got := items(t, l); !slices.Equal(got, want) {
					t.Fatalf("round %d: %d records, want %d of %d", round, len(got), len(want), len(all))
				}
				if l.Size() >= bytes || l.Dirty(l.End(), now).Due {
					t.Errorf("round %d: %d bytes of %d, %+v", round, l.Size(), bytes, l.Dirty(l.End(), now))
				}

				closeDir(t, d)
				d = openDir(t, path, DirOptions{NodeID: 1})
				l = openLog(t, d, "topic-0", compacted())
				if got := items(t, l); !slices.Equal(got, want) || l.compacted.Load() != end {
					t.Fatalf("round %d, restarted: %d records, want %d; compacted to %d, want %d", round, len(got),
						len(want), l.compacted.Load(), end)
				}
			}
		})
	}
}

// TestTombstonesGoAfterTheirTime: a tombstone stays for delete.retention.ms after the first pass
// that met it, and goes in a later one.
func TestTombstonesGoAfterTheirTime(t *testing.T) {
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", compacted())
	rnd := rand.New(rand.NewPCG(1, 0))
	now := time.UnixMilli(1_700_000_000_000)
	writeKeys(t, l, rnd, 60)
	mustAppend(t, l, record.NewBuilder().Add(1_600_000_000_000, []byte("the last one"), nil).Build(), 1)
	mustRoll(t, l)

	all := items(t, l)
	end := l.End()
	for _, step := range []struct {
		after time.Duration
		gone  bool
	}{{0, false}, {59 * time.Minute, false}, {61 * time.Minute, true}} {
		l.compacted.Store(0) // Kafka looks again when there is something new
		clean(t, l, now.Add(step.after), 1<<20)
		if got, want := items(t, l), survivors(all, end, step.gone); !slices.Equal(got, want) {
			t.Errorf("after %v: %d records, want %d", step.after, len(got), len(want))
		}
	}

	batches := batchesIn(t, contents(t, l, 0, end))
	last := batches[len(batches)-1]
	if l.End() != end || last.LastOffset() != end-1 || last.Count() != 0 {
		t.Errorf("the log ends at %d, its last batch at %d with %d records: not the empty one that keeps the end",
			l.End(), last.LastOffset(), last.Count())
	}
}

// TestCompactionBehindTheBucket: while the older part of a log is in the bucket only, which is not
// compacted, tombstones stay, and so does what says that the records there were aborted.
// delete.retention.ms begins when that part is gone.
func TestCompactionBehindTheBucket(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	mustAppend(t, l, record.NewBuilder().Add(1_600_000_000_000, []byte("a"), []byte("old")).Build(), 1)
	mustAppend(t, l, producerBatch{id: 5, n: 1, transactional: true}.build(), 1)
	mustRoll(t, l)
	local := l.End()
	mustAppend(t, l, marker(5, 0, false, 1), 1)
	mustAppend(t, l, record.NewBuilder().Add(1_600_000_000_000, []byte("a"), nil).Build(), 1)
	mustAppend(t, l, record.NewBuilder().Add(1_600_000_000_000, []byte("b"), []byte("new")).Build(), 1)
	mustRoll(t, l)
	waitDurable(t, l)
	if _, _, err := l.DeleteBefore(local); err != nil || l.LocalStart() != local || l.LogStart() != 0 {
		t.Fatalf("the log starts at %d, here at %d: %v", l.LogStart(), l.LocalStart(), err)
	}

	now := time.UnixMilli(1_700_000_000_000)
	for pass, c := range []struct {
		start   int64 // of the log
		records int
		aborted int
	}{{0, 2, 1}, {0, 2, 1}, {0, 2, 1}, {local, 2, 0}, {local, 1, 0}} {
		if err := l.SetLogStart(c.start); err != nil {
			t.Fatal(err)
		}
		l.compacted.Store(0)
		clean(t, l, now, 1<<20)
		aborted, err := l.Aborted(0, l.End())
		if got := items(t, l); len(got) != c.records || len(aborted) != c.aborted || err != nil {
			t.Errorf("pass %d, the log starts at %d: %v, aborted %v, %v; want %d and %d", pass, c.start, got, aborted,
				err, c.records, c.aborted)
		}
		now = now.Add(2 * time.Hour)
	}
}

// TestCompactionOfTransactions: aborted records go, committed ones are compacted like others,
// markers go when nothing of their transaction is left and their time has passed; readers of
// committed records see the same all along, and producers are still known.
func TestCompactionOfTransactions(t *testing.T) {
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", compacted())
	now := time.UnixMilli(1_700_000_000_000)
	sequences := map[int64]int32{}
	write := func(id int64, keys ...string) {
		b := record.NewBuilder()
		b.ProducerID = id
		b.ProducerEpoch = 0
		b.BaseSequence = sequences[id]
		b.Transactional = true
		for _, k := range keys {
			b.Add(1_600_000_000_000, []byte(k), []byte("by "+fmt.Sprint(id)))
		}
		sequences[id] += int32(len(keys))
		mustAppend(t, l, b.Build(), 1)
	}

	for i := range 20 {
		write(1, "a", fmt.Sprint("only ", i))
		write(2, "a", "b")
		mustAppend(t, l, marker(1, 0, true, 1), 1)
		mustAppend(t, l, marker(2, 0, false, 1), 1)
	}
	mustRoll(t, l)
	producers := l.Producers()
	want := survivors(items(t, l), l.End(), false)
	markers := func() (n int) {
		for _, b := range batchesIn(t, contents(t, l, 0, l.End())) {
			if b.Control() && b.Count() > 0 {
				n++
			}
		}
		return n
	}

	counts := []int{markers()}
	for range 4 {
		l.compacted.Store(0)
		clean(t, l, now, 1<<20)
		if got := items(t, l); !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
		counts = append(counts, markers())
		now = now.Add(2 * time.Hour)
	}

	// The aborted data goes in the first pass, its markers get their time in the second and go in
	// the third. Those of the committed ones stay with their data.
	if !slices.Equal(counts, []int{40, 40, 40, 20, 20}) && !slices.Equal(counts, []int{40, 40, 40, 21, 21}) {
		t.Errorf("markers after each pass: %v", counts)
	}

	// Without a snapshot, recovery finds the last sequence of each producer in the log, although
	// all records of one were aborted.
	known := map[int64]int32{}
	for _, b := range batchesIn(t, contents(t, l, 0, l.End())) {
		if !b.Control() {
			known[b.ProducerID()] = b.LastSequence()
		}
	}
	for _, p := range producers {
		if last, ok := known[p.ProducerID]; !ok || last != p.LastSequence {
			t.Errorf("producer %d: last sequence %d in the log, was %d", p.ProducerID, last, p.LastSequence)
		}
	}
	if len(producers) != 2 {
		t.Errorf("producers %+v", producers)
	}
}

// TestCompactionAfterAnAbort: what a producer commits after a transaction that it aborted before
// the last pass counts as committed.
func TestCompactionAfterAnAbort(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	now := time.UnixMilli(1_700_000_000_000)
	for i := range int32(6) { // the first one is aborted
		mustAppend(t, l, producerBatch{id: 5, sequence: i, n: 1, transactional: true}.build(), 1)
		mustAppend(t, l, marker(5, 0, i > 0, 1), 1)
		if i%2 == 0 {
			continue
		}
		mustRoll(t, l)
		want := survivors(items(t, l), l.End(), false)
		clean(t, l, now, 1<<20)
		if got := items(t, l); len(want) != 1 || !slices.Equal(got, want) {
			t.Fatalf("pass %d leaves %v, want %v", i/2, got, want)
		}
	}
}

// TestCompactionMeetsDamage: a pass over a damaged segment fails and leaves all as it was.
func TestCompactionMeetsDamage(t *testing.T) {
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", compacted())
	writeKeys(t, l, rand.New(rand.NewPCG(2, 0)), 100)
	waitDurable(t, l)
	eventually(t, "index files", func() bool { return l.view.Load().segments[2].sealedOnDisk() })

	file, err := l.dir.fs.OpenWrite(l.view.Load().segments[1].path(logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte{0xff}, 100); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}

	before := l.Segments()
	_, err = l.Clean(l.Dirty(l.End(), time.Now()), CleanOptions{Now: time.Now(), MapBytes: 1 << 20})
	var damage *CorruptionError
	if !errors.As(err, &damage) || damage.Path != l.view.Load().segments[1].path(logSuffix) {
		t.Errorf("%v", err)
	}
	if !slices.Equal(before, l.Segments()) || l.compacted.Load() != 0 || d.Failure() != nil {
		t.Errorf("%v, %v", l.Segments(), d.Failure())
	}
	if left, _ := filepath.Glob(filepath.Join(l.path, "*"+cleanedSuffix)); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// TestLogChangesUnderCompaction: a truncation or a trim at any step of a pass wins, whether its
// segments stay apart or become one.
func TestLogChangesUnderCompaction(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(l *Log) error{
		"truncated": func(l *Log) error { return l.TruncateTo(l.view.Load().segments[1].base + 3) },
		"trimmed":   func(l *Log) error { _, _, err := l.DeleteBefore(l.view.Load().segments[2].base); return err },
		"reset":     func(l *Log) error { return l.Reset(7, nil, nil) },
	} {
		for _, segmentBytes := range []int64{compacted().SegmentBytes, 1 << 20} {
			at := 1
			for changeUnderCompaction(t, fmt.Sprintf("%s at step %d, segments of %d bytes", name, at, segmentBytes),
				segmentBytes, at, change) {
				at += testenv.Size(19, 7)
			}
		}
	}
}

// changeUnderCompaction changes a log at a step of a pass that makes segments of segmentBytes.
// False: the pass had fewer steps.
func changeUnderCompaction(t *testing.T, when string, segmentBytes int64, at int, change func(l *Log) error) bool {
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1, Durability: Async})
	l := openLog(t, d, "topic-0", compacted())
	writeKeys(t, l, rand.New(rand.NewPCG(3, 0)), 40)
	eventually(t, "index files", func() bool { return l.Dirty(l.End(), time.Now()).To == l.view.Load().active().base })
	cfg := compacted()
	cfg.SegmentBytes = segmentBytes
	l.SetConfig(cfg)
	steps := 0
	_, err := l.Clean(l.Dirty(l.End(), time.Now()), CleanOptions{Now: time.Now(), MapBytes: 1 << 20,
		Throttle: func(int) error {
			if steps++; steps == at {
				return change(l)
			}
			return nil
		}})
	if err != nil {
		t.Errorf("%s: %v", when, err)
	}
	mustAppend(t, l, plain(3, 1700000000000), 2)
	for _, i := range items(t, l) {
		if i.offset >= l.End() || i.offset < l.LocalStart() {
			t.Errorf("%s: offset %d of [%d, %d)", when, i.offset, l.LocalStart(), l.End())
		}
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	return steps >= at
}

// TestCompactionReadsWhatIsCutOff: a segment that is truncated while a pass reads it ends early.
// That is no damage, for which nobody would compact the log again.
func TestCompactionReadsWhatIsCutOff(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", DefaultConfig())
	for range 2 { // each more than is read at once
		mustAppend(t, l, record.NewBuilder().Add(1, []byte("key"), make([]byte, scanBuffer)).Build(), 1)
	}
	mustRoll(t, l)
	_, err := l.Clean(Dirty{To: l.End()}, CleanOptions{Now: time.Now(), MapBytes: 1 << 20,
		Throttle: func(int) error { return l.TruncateTo(1) }})
	if err != nil || l.End() != 1 {
		t.Errorf("%v; the log ends at %d", err, l.End())
	}
}

// TestCompactionBeginsUnderTruncation: the transaction index of a segment has gone, and the log has
// yet to say so. The next pass finds out.
func TestCompactionBeginsUnderTruncation(t *testing.T) {
	var l *Log
	var truncating atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Truncate && strings.HasSuffix(op.Path, logSuffix) && truncating.Swap(false) {
			if _, err := l.Clean(Dirty{To: l.End()}, CleanOptions{Now: time.Now(), MapBytes: 1 << 20}); err != nil {
				t.Error(err)
			}
		}
		return nil
	})
	l = openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk}), "topic-0", compacted())
	for _, batches := range [][]record.Batch{{plain(5, 1)}, {producerBatch{id: 5, n: 1, transactional: true}.build(),
		marker(5, 0, false, 1)}} {
		for _, b := range batches {
			mustAppend(t, l, b, 1)
		}
		mustRoll(t, l)
	}
	truncating.Store(true)
	if err := l.TruncateTo(1); err != nil || truncating.Load() {
		t.Errorf("%v, no pass began: %t", err, truncating.Load())
	}
}

// TestRemovalUnderCompaction: a log is removed while a pass puts a compacted segment in place. The
// directory goes on, though the segment's index files are due only when the log has gone.
func TestRemovalUnderCompaction(t *testing.T) {
	var l *Log
	var d *Dir
	var removal error
	keeping := make(chan struct{})
	gone := make(chan struct{})
	held := filepath.Join(t.TempDir(), "held")
	disk := vfs.Hooked(func(op vfs.Op) error {
		switch {
		case op.Kind == vfs.Remove && op.Path == held: // the keeper stops here until the log is gone
			close(keeping)
			<-gone
		case op.Kind == vfs.Rename && strings.HasSuffix(op.To, swapSuffix):
			go func() { removal = d.Remove(l); close(gone) }()
			for !l.closed.Load() {
				runtime.Gosched()
			}
		}
		return nil
	})

	d = openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk})
	l = openLog(t, d, "topic-0", compacted())
	writeKeys(t, l, rand.New(rand.NewPCG(4, 0)), 40)
	eventually(t, "index files", func() bool { return l.Dirty(l.End(), time.Now()).To == l.view.Load().active().base })

	d.keeper.remove(held, time.Now())
	<-keeping
	if _, err := l.Clean(l.Dirty(l.End(), time.Now()), CleanOptions{Now: time.Now(), MapBytes: 1 << 20}); err != nil {
		t.Error(err)
	}
	if <-gone; removal != nil {
		t.Error(removal)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

// TestEmptyBatchesGoWithTheirProducers: what is left of a batch to tell its producer's last
// sequence goes when nobody knows the producer any more.
func TestEmptyBatchesGoWithTheirProducers(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "t-0", compacted())
	write := func(from int64) {
		for id := from; id < from+60; id++ {
			b := record.NewBuilder()
			b.ProducerID = id
			b.ProducerEpoch = 0
			b.BaseSequence = 0
			mustAppend(t, l, b.Add(id, []byte("key"), []byte("value")).Build(), 1)
		}
		mustRoll(t, l)
	}
	empty := func() (n int) {
		for _, b := range batchesIn(t, contents(t, l, l.LocalStart(), l.End())) {
			if b.Count() == 0 {
				n++
			}
		}
		return n
	}

	write(0)
	clean(t, l, time.Now(), 1<<20)
	if n := empty(); n != 59 {
		t.Fatalf("%d empty batches of 59 producers", n)
	}

	l.producers.expire(time.Now(), 0)
	write(1000)
	l.producers.expire(time.Now(), 0)
	clean(t, l, time.Now(), 1<<20)
	if n := empty(); n > 1 {
		t.Errorf("%d empty batches are left of producers that nobody knows", n)
	}
}

// TestCompactionBesideRepair: both write a segment anew at the same time, and neither takes the
// other's file.
func TestCompactionBesideRepair(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "t-0", compacted())
	writeKeys(t, l, rand.New(rand.NewPCG(1, 2)), 60)
	again := func() {
		if _, err := l.Clean(Dirty{To: l.view.Load().active().base},
			CleanOptions{Now: time.Now(), MapBytes: 1 << 20}); err != nil {
			t.Error(err)
		}
	}
	for before := int64(0); before != l.Size(); again() { // until nothing changes any more
		before = l.Size()
	}

	want := items(t, l)
	s := l.view.Load().segments[0]
	sound, err := os.ReadFile(s.path(logSuffix))
	if err != nil {
		t.Fatal(err)
	}

	for range 50 {
		var wg sync.WaitGroup
		wg.Go(func() {
			if err := l.Repair(s.base, bytes.NewReader(sound)); err != nil {
				t.Error(err)
			}
		})
		wg.Go(again)
		if wg.Wait(); t.Failed() {
			break
		}
	}
	if got := items(t, l); !slices.Equal(got, want) || l.dir.Failure() != nil {
		t.Errorf("%d records of %d, %v", len(got), len(want), l.dir.Failure())
	}
}

// TestTruncationBelowCompaction: an unclean leader lacks records in favour of which older ones have
// gone here. The log is begun anew, to be copied whole.
func TestTruncationBelowCompaction(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", compacted())
	for i := range 60 {
		mustAppend(t, l, plain(5, int64(i)), 0)
	}
	done := clean(t, l, time.Now(), 1<<20)
	if done.To < 100 || done.Removed == 0 {
		t.Fatalf("%+v", done)
	}
	if err := l.TruncateTo(done.To + 1); err != nil || l.End() < done.To-5 {
		t.Errorf("above what was compacted: ends at %d, %v", l.End(), err)
	}
	if err := l.TruncateTo(done.To - 10); err != nil || l.End() != 0 || l.compacted.Load() != 0 {
		t.Errorf("below: ends at %d, compacted to %d, %v", l.End(), l.compacted.Load(), err)
	}
	mustAppend(t, l, plain(5, 1), 1)
}

// TestTruncationBesideCompaction: a new leader lacks the last value of a key, at any step of a pass
// that removes the others. Those are still there, or the log is begun anew to be copied whole.
func TestTruncationBesideCompaction(t *testing.T) {
	anew := 0
	cut := 0
	for at := 1; ; at++ {
		cfg := compacted()
		cfg.SegmentBytes = 100 // a batch each
		l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, Durability: Async}), "topic-0", cfg)
		for i := range 6 {
			mustAppend(t, l, record.NewBuilder().Add(1, []byte("key"), fmt.Appendf(nil, "value %d", i)).Build(), 1)
		}
		want := items(t, l)[:3]

		steps := 0
		_, err := l.Clean(Dirty{To: 5}, CleanOptions{Now: time.Now(), MapBytes: 1 << 20, Throttle: func(int) error {
			if steps++; steps == at {
				return l.TruncateTo(3)
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		if steps < at {
			break
		}

		if l.Compacted() != 0 {
			t.Errorf("cut at step %d: what comes next counts as compacted up to %d", at, l.Compacted())
		}
		if l.End() == 0 {
			anew++
		} else if cut++; !slices.Equal(items(t, l), want) {
			t.Errorf("cut at step %d: %v are left", at, items(t, l))
		}
	}
	if anew == 0 || cut == 0 {
		t.Errorf("begun anew %d times, cut %d times", anew, cut)
	}
}

// TestUploadUnderCompaction: somebody opens a compacted segment for upload while the old one is on
// its way out. The index files that the new one gets for that must not go with the old one's.
func TestUploadUnderCompaction(t *testing.T) {
	var l *Log
	var cleaning atomic.Bool
	open := func() {
		sealed, err := l.OpenSealed(0, 0)
		if err != nil {
			t.Fatal(err)
		}
		sealed.Release()
	}
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind != vfs.Rename || !strings.HasSuffix(op.To, logSuffix+deletedSuffix) || !cleaning.Swap(false) {
			return nil
		}
		if files := &l.view.Load().segments[0].sealing; files.TryLock() { // else whoever comes now waits
			files.Unlock()
			open()
		}
		return nil
	})
	l = openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, FS: disk}), "topic-0", compacted())
	writeKeys(t, l, rand.New(rand.NewPCG(1, 1)), 40)
	mustRoll(t, l)
	eventually(t, "the segment to be complete", l.view.Load().segments[0].sealedOnDisk)

	cleaning.Store(true)
	if _, err := l.Clean(Dirty{To: l.End()}, CleanOptions{Now: time.Now(), MapBytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	if cleaning.Load() {
		t.Fatal("nothing was compacted")
	}
	open()
}
