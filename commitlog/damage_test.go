package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// onDisk writes a log of some segments and opens it again, with nothing of it in memory.
func onDisk(t *testing.T, fs *vfs.FS) *Log {
	t.Helper()
	path := t.TempDir()
	d := openDir(t, path, DirOptions{NodeID: 1})
	l := openLog(t, d, "topic-0", smallSegments())
	for i := range 40 {
		b := record.NewBuilder()
		b.ProducerID = 7
		b.ProducerEpoch = 0
		b.BaseSequence = int32(i)
		b.Codec = record.Codec(i % 5)
		mustAppend(t, l, b.Add(future+int64(i), []byte("key"), []byte(strings.Repeat("sediment ", 10))).Build(),
			int32(i/15))
	}
	closeDir(t, d)
	return openLog(t, openDir(t, path, DirOptions{NodeID: 1, TailBytes: -1, FS: fs}), "topic-0", smallSegments())
}

// readSound reads a log offset by offset, past what is damaged: the batches that it served, and how
// many offsets it refused.
func readSound(t *testing.T, l *Log) (served []record.Batch, refused int) {
	t.Helper()
	for at := int64(0); at < l.End(); {
		s, err := l.Read(at, l.End(), 1<<20, true)
		var damage *CorruptionError
		if errors.As(err, &damage) && errors.Is(err, kerr.KafkaStorageError) {
			refused++
			at++
			continue
		}
		if err != nil {
			t.Fatal(err)
		}

		for _, b := range batchesIn(t, sliceBytes(t, s)) {
			served = append(served, b)
			at = b.LastOffset() + 1
		}
		s.Release()
	}
	return served, refused
}

// flip inverts bits of a byte of a file.
func flip(t *testing.T, path string, at int64, mask byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	b[at] ^= mask
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(b[at:at+1], at); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestNoFlippedBitIsServed flips bits of a log's files under it, of sealed segments and of the
// active one: every bit of the headers, those that no CRC covers among them, and some of the
// records. What is served is what was written, the damaged segment is known after a scrub, and
// sound again after the bit is put back.
func TestNoFlippedBitIsServed(t *testing.T) {
	l := onDisk(t, nil)
	all, _ := readSound(t, l)
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	segments := l.view.Load().segments

	flips := 0
	try := func(s *segment, at int64, mask byte) {
		flips++
		path := s.path(logSuffix)
		flip(t, path, at, mask)

		served, refused := readSound(t, l)
		if err := l.Scrub(time.Now().Add(time.Hour), func(int) error { return nil }); err != nil {
			t.Fatal(err)
		}
		damaged := l.Damaged()

		for i, have := range served {
			if !slices.ContainsFunc(all, func(b record.Batch) bool { return bytes.Equal(b, have) }) || i > 0 &&
				have.BaseOffset() <= served[i-1].BaseOffset() {
				t.Fatalf("byte %d of %s, bits %02x: a batch that was not written is served at %d", at, path, mask,
					have.BaseOffset())
			}
		}
		if refused == 0 || len(served) < len(all)-2-len(all)/len(segments) || len(damaged) != 1 ||
			damaged[0].BaseOffset != s.base {
			t.Fatalf("byte %d of %s, bits %02x: %d batches of %d served, %d offsets refused, damaged: %+v", at, path,
				mask, len(served), len(all), refused, damaged)
		}

		flip(t, path, at, mask)
	}

	for _, s := range []*segment{segments[1], segments[len(segments)-1]} {
		positions := batchPositions(t, s)
		middle := positions[len(positions)/2]
		for at := middle; at < middle+record.HeaderSize; at++ {
			try(s, at, 1<<rnd.IntN(8))
		}
		for range 40 {
			try(s, rnd.Int64N(s.bytes()), byte(1+rnd.IntN(255)))
		}
		for bit := range 64 { // each of a base offset's
			try(s, middle+int64(bit/8), 1<<(bit%8))
		}
	}

	if err := l.Scrub(time.Now().Add(time.Hour), func(int) error { return nil }); err != nil || len(l.Damaged()) > 0 {
		t.Errorf("after %d flips and back: %v, %v", flips, l.Damaged(), err)
	}
	if served, refused := readSound(t, l); len(served) != len(all) || refused > 0 {
		t.Errorf("%d batches of %d are served at the end", len(served), len(all))
	}
}

// TestNoFlippedBitOfAnIndexIsServed flips every bit of a sealed segment's .index, and of that of
// the active one, which the writer has loaded: all batches are served, whichever is asked for. A
// scrub makes the sealed one's files anew.
func TestNoFlippedBitOfAnIndexIsServed(t *testing.T) {
	l := onDisk(t, nil)
	all, _ := readSound(t, l)
	segments := l.view.Load().segments
	check := func(what string) {
		t.Helper()
		for _, want := range all {
			s, err := l.Read(want.BaseOffset(), l.End(), 1, true)
			if err != nil {
				t.Fatalf("%s: at %d: %v", what, want.BaseOffset(), err)
			}
			if got := sliceBytes(t, s); !bytes.Equal(got, want) {
				t.Fatalf("%s: another batch is served at %d", what, want.BaseOffset())
			}
			s.Release()
		}
	}

	sealed := segments[1]
	path := sealed.path(indexSuffix)
	sound, err := os.ReadFile(path)
	if err != nil || len(sound) < 3*offsetEntrySize {
		t.Fatalf("%d bytes, %v", len(sound), err)
	}
	step := testenv.Size(7, 1)
	for bit := 0; bit < len(sound)*8; bit += step {
		flip(t, path, int64(bit/8), 1<<(bit%8))
		check(fmt.Sprintf("bit %d of a sealed segment", bit))
		flip(t, path, int64(bit/8), 1<<(bit%8))
	}

	for _, suffix := range []string{indexSuffix, timeSuffix} {
		want, err := os.ReadFile(sealed.path(suffix))
		if err != nil {
			t.Fatal(err)
		}
		flip(t, sealed.path(suffix), int64(len(want)-1), 1)
		if err := l.Scrub(time.Now().Add(time.Hour), func(int) error { return nil }); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(sealed.path(suffix)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is not made anew: %x, %v, want %x", suffix, got, err, want)
		}
	}

	x, err := segments[len(segments)-1].writerIndex()
	if err != nil || x.loaded < offsetEntrySize {
		t.Fatalf("%d bytes loaded, %v", x.loaded, err)
	}
	for bit := 0; bit < x.loaded*8; bit += step {
		x.offsets[bit/8] ^= 1 << (bit % 8)
		check(fmt.Sprintf("bit %d of the active segment", bit))
		x.offsets[bit/8] ^= 1 << (bit % 8)
	}
}

func batchPositions(t *testing.T, s *segment) (out []int64) {
	t.Helper()
	h := headerScan{s: s, end: s.size()}
	defer h.close()
	for h.next() {
		out = append(out, int64(h.at))
	}
	if h.err != nil {
		t.Fatal(h.err)
	}
	return out
}

// unreadable is a disk that does not give back the file at path, if there is one, until it is
// replaced.
func unreadable(path *atomic.Pointer[string]) *vfs.FS {
	return vfs.Hooked(func(op vfs.Op) error {
		at := path.Load()
		switch {
		case at == nil:
		case op.Kind == vfs.Rename && op.To == *at:
			path.Store(nil)
		case op.Kind == vfs.Read && op.Path == *at:
			return &os.PathError{Op: "read", Path: op.Path, Err: syscall.EIO}
		}
		return nil
	})
}

// TestTheDiskDoesNotGiveBack: bytes that cannot be read are damage of their segment. The directory
// stays in service, and so does what can be read.
func TestTheDiskDoesNotGiveBack(t *testing.T) {
	var broken atomic.Pointer[string]
	l := onDisk(t, unreadable(&broken))
	all, _ := readSound(t, l)
	path := l.view.Load().segments[1].path(logSuffix)
	broken.Store(&path)
	served, refused := readSound(t, l)
	damaged := l.Damaged()
	if refused == 0 || len(served)+refused != len(all) || len(damaged) != 1 ||
		!strings.Contains(damaged[0].Err.Error(), "input/output error") {
		t.Errorf("%d batches of %d are served, %d refused, damaged: %+v", len(served), len(all), refused, damaged)
	}
	mustAppend(t, l, plain(1, 1), 9)
	waitDurable(t, l)
	if err := l.dir.Failure(); err != nil {
		t.Errorf("the directory failed: %v", err)
	}
}

// TestTheDiskDoesNotGiveBackAnIndex: no record is lost by that, and the scrubber writes the file
// anew.
func TestTheDiskDoesNotGiveBackAnIndex(t *testing.T) {
	var broken atomic.Pointer[string]
	l := onDisk(t, unreadable(&broken))
	all, _ := readSound(t, l)
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		path := l.view.Load().segments[1].path(suffix)
		broken.Store(&path)
		if served, refused := readSound(t, l); refused > 0 || len(served) != len(all) || len(l.Damaged()) > 0 {
			t.Errorf("%s: %d batches of %d are served, %d refused", suffix, len(served), len(all), refused)
		}
		if _, _, err := l.OffsetForTimestamp(1, l.End()); err != nil {
			t.Errorf("%s: %v", suffix, err)
		}
	}
}

// TestTheDiskDoesNotGiveBackTheActiveIndex: after a clean restart the log is written on, and finds
// everything.
func TestTheDiskDoesNotGiveBackTheActiveIndex(t *testing.T) {
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		var broken atomic.Pointer[string]
		l := onDisk(t, nil)
		path := l.view.Load().active().path(suffix)
		closeDir(t, l.dir)
		broken.Store(&path)
		l = openLog(t, openDir(t, l.dir.path, DirOptions{NodeID: 1, FS: unreadable(&broken)}), "topic-0",
			smallSegments())
		for range 40 { // the segment is sealed meanwhile
			mustAppend(t, l, plain(1, 1), 9)
		}
		waitDurable(t, l)
		if served, refused := readSound(t, l); refused > 0 || len(served) != 80 || l.dir.Failure() != nil {
			t.Errorf("%s: %d batches of 80 are served, %d refused; the directory: %v", suffix, len(served), refused,
				l.dir.Failure())
		}
	}
}

// TestTheDiskDoesNotGiveBackASmallFile: a log is opened without what its segments know as well, and
// a segment is uploaded without it.
func TestTheDiskDoesNotGiveBackASmallFile(t *testing.T) {
	for _, name := range []string{epochCheckpointName, snapshotSuffix, txnSuffix} {
		path := t.TempDir()
		d := openDir(t, path, DirOptions{NodeID: 1})
		l := openLog(t, d, "topic-0", DefaultConfig())
		for i := range int32(3) {
			mustAppend(t, l, producerBatch{id: 5, sequence: i, n: 1, transactional: true}.build(), i)
			mustAppend(t, l, marker(5, 0, false, 1), i)
			if i < 2 {
				mustRoll(t, l)
			}
		}

		know := func(l *Log) string {
			aborted, err := l.Aborted(0, l.End())
			if err != nil {
				t.Error(err)
			}
			sealed, err := l.OpenSealed(2, 2)
			if err != nil {
				t.Fatal(err)
			}
			defer sealed.Release()
			return fmt.Sprint(l.End(), l.Epochs(), l.Producers(), aborted, sealed.ProducerSnapshot)
		}

		want := know(l)
		closeDir(t, d)
		files, err := filepath.Glob(filepath.Join(l.path, "*"+name))
		if len(files) == 0 || err != nil {
			t.Fatal(name, err)
		}

		for _, file := range files {
			var broken atomic.Pointer[string]
			broken.Store(&file)
			d := openDir(t, path, DirOptions{NodeID: 1, FS: unreadable(&broken)})
			if got := know(openLog(t, d, "topic-0", DefaultConfig())); got != want {
				t.Errorf("without %s: %s, want %s", filepath.Base(file), got, want)
			}
			if err := d.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// TestRepair: a damaged sealed segment is replaced by the bytes that it had, index files and
// transaction index included; by nothing else; and readers that hold the old one read on.
func TestRepair(t *testing.T) {
	l := onDisk(t, nil)
	all, _ := readSound(t, l)
	s := l.view.Load().segments[1]
	path := s.path(logSuffix)
	sound, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	held, err := l.Read(s.base, l.End(), 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}

	flip(t, path, 80, 1)
	if _, refused := readSound(t, l); refused == 0 {
		t.Fatal("the damage is not found")
	}

	rotten := slices.Clone(sound)
	rotten[100] ^= 4
	for name, src := range map[string][]byte{"rotten, too": rotten, "cut short": sound[:len(sound)-1],
		"longer": slices.Concat(sound, sound), "empty": nil} {
		if err := l.Repair(s.base, bytes.NewReader(src)); err == nil {
			t.Errorf("repaired by a source that is %s", name)
		}
	}

	if err := l.Repair(s.base, bytes.NewReader(sound)); err != nil {
		t.Fatal(err)
	}
	if served, refused := readSound(t, l); len(served) != len(all) || refused > 0 || len(l.Damaged()) > 0 {
		t.Errorf("%d batches of %d are served, %d refused", len(served), len(all), refused)
	}
	if b := sliceBytes(t, held); len(b) == 0 {
		t.Error("who held the old file lost it")
	}
	held.Release()

	active := l.view.Load().active().base
	if err := l.Repair(active, bytes.NewReader(sound)); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("repairing the active segment: %v", err)
	}

	dir := l.dir
	mustAppend(t, l, plain(1, 1), 9)
	closeDir(t, dir)
	again := openLog(t, openDir(t, dir.path, DirOptions{NodeID: 1, TailBytes: -1}), "topic-0", smallSegments())
	if served, refused := readSound(t, again); len(served) != len(all)+1 || refused > 0 {
		t.Errorf("restarted: %d batches of %d are served, %d refused", len(served), len(all)+1, refused)
	}
	if left, _ := filepath.Glob(filepath.Join(again.path, "*.log.*")); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// TestPowerLossUnderRepair: at every file operation of a repair, all that was durable is there
// after a crash.
func TestPowerLossUnderRepair(t *testing.T) {
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	d := openDir(t, root, DirOptions{ClusterID: "c", NodeID: 1, FS: j.FS()})
	l := openLog(t, d, "topic-0", smallSegments())
	for i := range 20 {
		mustAppend(t, l, plain(5, int64(i)), 0)
	}
	waitDurable(t, l)
	eventually(t, "index files", func() bool { return l.view.Load().segments[1].sealedOnDisk() })
	want := contents(t, l, 0, l.End())
	end := l.End()

	s := l.view.Load().segments[1]
	sound, err := os.ReadFile(s.path(logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	from := j.Len()
	if err := l.Repair(s.base, bytes.NewReader(sound)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "index files", func() bool { return l.view.Load().segments[1].sealedOnDisk() })

	crashEach(t, j, from, func(when, path string, _ int) {
		d := openDir(t, path, DirOptions{ClusterID: "c", NodeID: 1})
		l := openLog(t, d, "topic-0", smallSegments())
		if l.End() != end || !bytes.Equal(contents(t, l, 0, end), want) {
			t.Fatalf("%s: the log ends at %d of %d, or has other bytes", when, l.End(), end)
		}
		closeDir(t, d)
	})
}

// TestScrubIsThrottledAndKeepsItsInterval: the scrub tells what it reads, ends with the throttle's
// error, and leaves alone what it has just seen.
func TestScrubIsThrottledAndKeepsItsInterval(t *testing.T) {
	l := onDisk(t, nil)
	read := 0
	count := func(n int) error { read += n; return nil }
	hourAgo := time.Now().Add(-time.Hour)
	if err := l.Scrub(hourAgo, count); err != nil || int64(read) != l.Size() {
		t.Errorf("%d bytes of %d, %v", read, l.Size(), err)
	}
	if err := l.Scrub(hourAgo, count); err != nil || int64(read) != l.Size() {
		t.Errorf("a second scrub read %d bytes, %v", int64(read)-l.Size(), err)
	}
	stop := fmt.Errorf("stop")
	if err := l.Scrub(time.Now().Add(time.Hour), func(int) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("ended with %v", err)
	}
}

// TestAReaderOfWhatIsCutOff: a follower truncates its log while somebody reads the end of it, for
// whom the file then ends early. That is no damage, for which the segment would not be uploaded.
func TestAReaderOfWhatIsCutOff(t *testing.T) {
	var l *Log
	var reading atomic.Bool
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Read && strings.HasSuffix(op.Path, logSuffix) && reading.Swap(false) {
			return l.TruncateTo(1)
		}
		return nil
	})
	l = openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, TailBytes: -1, FS: disk}), "topic-0", DefaultConfig())
	mustAppend(t, l, plain(1, 1), 1)
	mustAppend(t, l, plain(1, 1), 1)

	reading.Store(true)
	s, err := l.Read(1, 2, 1<<20, true)
	if err != nil || s.Bytes > 0 || l.End() != 1 {
		t.Errorf("%d bytes, %v; the log ends at %d", s.Bytes, err, l.End())
	}
	s.Release()
	if damaged := l.Damaged(); len(damaged) > 0 {
		t.Errorf("damaged: %v", damaged[0].Err)
	}
}

// TestAScrubOfWhatIsCutOff: a segment is truncated between the looks at its batches and at its
// indexes. That is no damage either, and the log's other segments have their turn.
func TestAScrubOfWhatIsCutOff(t *testing.T) {
	var l *Log
	var looks atomic.Int32 // reads of a .log; the log is truncated before the second one of the scrub
	looks.Store(10)
	disk := vfs.Hooked(func(op vfs.Op) error {
		if op.Kind == vfs.Read && strings.HasSuffix(op.Path, logSuffix) && looks.Add(1) == 2 {
			return l.TruncateTo(1)
		}
		return nil
	})
	l = openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1, TailBytes: -1, FS: disk}), "topic-0", DefaultConfig())
	mustAppend(t, l, plain(1, 1), 1)
	mustAppend(t, l, plain(1, 1), 1)
	mustRoll(t, l)
	eventually(t, "the segment to be complete", l.view.Load().segments[0].sealedOnDisk)

	looks.Store(0)
	if err := l.Scrub(time.Now(), func(int) error { return nil }); err != nil || l.End() != 1 {
		t.Errorf("%v; the log ends at %d", err, l.End())
	}
}
