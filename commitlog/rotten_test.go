package commitlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"varve/commitlog/record"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// killed is a log that was written, all of it durable, when its process was killed: each test
// damages copies of its files.
type killed struct {
	j         *crashfs.Journal
	l         *Log // as it was
	all       []record.Batch
	positions []int64 // of the batches in the active segment
	active    int64   // its base
}

// kill writes 40 batches of an idempotent producer, in three leader epochs, and saves a high
// watermark if it is not 0.
func kill(t *testing.T, cfg Config, highWatermark int64) *killed {
	t.Helper()
	root := t.TempDir()
	k := &killed{j: crashfs.NewJournal(root)}
	d := openDir(t, root, DirOptions{NodeID: 1, FS: k.j.FS()})
	k.l = openLog(t, d, "topic-0", cfg)
	for i := range int32(40) {
		mustAppend(t, k.l, producerBatch{id: 7, sequence: i * 3, n: 3}.build(), i/15)
	}
	waitDurable(t, k.l)
	if highWatermark > 0 {
		if err := d.SaveHighWatermarks(map[string]int64{"topic-0": highWatermark}); err != nil {
			t.Fatal(err)
		}
	}
	k.all, _ = readSound(t, k.l)
	active := k.l.view.Load().active()
	k.active = active.base
	k.positions = batchPositions(t, active)
	return k
}

// opened damages the active segment of a copy, given as a file, and opens that.
func (k *killed) opened(t *testing.T, o DirOptions, damage func(path string)) *Log {
	t.Helper()
	path := filepath.Join(t.TempDir(), "dir")
	if err := k.j.Crash(k.j.Len(), path, nil); err != nil {
		t.Fatal(err)
	}
	damage(segmentPath(filepath.Join(path, "topic-0"), k.active, logSuffix))
	o.NodeID = 1
	o.TailBytes = -1
	return openLog(t, openDir(t, path, o), "topic-0", k.l.Config())
}

// lacksOnly checks that a log serves all but some batches, knows what it lacks, and goes on as if
// nothing had been: its end, epochs and producers are what they were.
func (k *killed) lacksOnly(t *testing.T, l *Log, lost ...int) {
	t.Helper()
	served, _ := readSound(t, l)
	var want []record.Batch
	for i, b := range k.all {
		if !slices.Contains(lost, i) {
			want = append(want, b)
		}
	}
	if !slices.EqualFunc(served, want, func(a, b record.Batch) bool { return bytes.Equal(a, b) }) {
		t.Fatalf("%d batches are served, not the %d sound ones", len(served), len(want))
	}
	if from, lacking := l.Lacking(); !lacking || from != k.all[lost[0]].BaseOffset() || len(l.Damaged()) != 1 {
		t.Errorf("lacks %d (%v), damaged: %+v", from, lacking, l.Damaged())
	}
	if l.End() != k.l.End() || !slices.Equal(l.Epochs(), k.l.Epochs()) ||
		!slices.Equal(l.Producers(), k.l.Producers()) {
		t.Errorf("end %d, epochs %v, producers %+v; before: %d, %v, %+v", l.End(), l.Epochs(), l.Producers(), k.l.End(),
			k.l.Epochs(), k.l.Producers())
	}
}

// TestOneFlippedBitCostsOneBatch: the process is killed, no high watermark was saved yet, and one
// bit of the active segment is wrong: any of a header, or one of the records. One batch is lost,
// and the log goes on: also when it is killed again, and after a clean stop.
func TestOneFlippedBitCostsOneBatch(t *testing.T) {
	testenv.NoRace(t)
	k := kill(t, DefaultConfig(), 0)
	const batch = 20
	at := k.positions[batch]
	size := k.positions[batch+1] - k.positions[batch]
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	// The short form flips one bit of each byte at least, and not the same one.
	for bit := 0; bit < record.HeaderSize*8+40; bit += testenv.Size(7, 1) {
		place := int64(bit / 8)
		if bit >= record.HeaderSize*8 {
			place = record.HeaderSize + rnd.Int64N(size-record.HeaderSize)
		}
		t.Run(fmt.Sprintf("byte %d bit %d", place, bit%8), func(t *testing.T) {
			l := k.opened(t, DirOptions{}, func(path string) { flip(t, path, at+place, 1<<(bit%8)) })
			k.lacksOnly(t, l, batch)
			if a := mustAppend(t, l, producerBatch{id: 7, sequence: 120, n: 3}.build(), 9); a.BaseOffset != 120 {
				t.Errorf("appended at %d", a.BaseOffset)
			}
		})
	}
}

// TestSeveralRottenBatches: each is lost alone, neighbours as well, and the last one of a segment
// that was rolled just before the process was killed.
func TestSeveralRottenBatches(t *testing.T) {
	t.Run("in the active segment", func(t *testing.T) {
		k := kill(t, DefaultConfig(), 0)
		l := k.opened(t, DirOptions{}, func(path string) {
			flip(t, path, k.positions[10]+70, 1)
			flip(t, path, k.positions[20]+lengthAt+2, 1)
			flip(t, path, k.positions[21]+magicAt, 4)
			flip(t, path, k.positions[22]+7, 0x40)
			flip(t, path, k.positions[38]+crcAt, 0x80)
		})
		k.lacksOnly(t, l, 10, 20, 21, 22, 38)
	})

	t.Run("before the next segment", func(t *testing.T) {
		k := kill(t, smallSegments(), 0)
		last := slices.IndexFunc(k.all, func(b record.Batch) bool { return b.BaseOffset() == k.active }) - 1
		l := k.opened(t, DirOptions{}, func(path string) {
			previous := before(t, path)
			info, err := os.Stat(previous)
			if err != nil {
				t.Fatal(err)
			}
			flip(t, previous, info.Size()-5, 1)
		})
		k.lacksOnly(t, l, last)
	})
}

// zero writes zeros over bytes of a file.
func zero(t *testing.T, path string, from, to int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, to-from), from); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestTornOrRotten: the same bytes are a torn write above what is known to have been durable, where
// the log ends, and damage below it, which costs what the bytes held.
func TestTornOrRotten(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, path string, from, to int64){
		"a block of zeros":          zero,
		"all but the last bytes":    func(t *testing.T, path string, from, to int64) { zero(t, path, to-2, to) },
		"what a byte would explain": explain,
		"half a batch":              func(t *testing.T, path string, from, to int64) { zero(t, path, (from+to)/2, to) },
		"a block of older contents": func(t *testing.T, path string, from, to int64) {
			copyWithin(t, path, 0, from+30, to-from-30)
		},
	} {
		t.Run(name, func(t *testing.T) {
			const batch = 20
			for _, highWatermark := range []int64{0, batch * 3, batch*3 + 3, 120} {
				k := kill(t, DefaultConfig(), highWatermark)
				l := k.opened(t, DirOptions{}, func(path string) {
					damage(t, path, k.positions[batch], k.positions[batch+1])
				})
				if highWatermark > batch*3 {
					k.lacksOnly(t, l, batch)
					continue
				}
				if at, lacking := l.Lacking(); l.End() != batch*3 || lacking || len(l.Damaged()) > 0 {
					t.Errorf("high watermark %d: the log ends at %d, lacks %d (%v), damaged: %+v", highWatermark,
						l.End(), at, lacking, l.Damaged())
				}
			}
		})
	}
}

// copyWithin copies n bytes of a file to another place in it.
func copyWithin(t *testing.T, path string, from, to, n int64) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	copy(b[to:to+n], bytes.Clone(b[from:from+n]))
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// explain zeros half of the batch in [from, to), as a torn write does, and gives it the CRC that it
// would have if one byte more were another: as may happen by chance.
func explain(t *testing.T, path string, from, to int64) {
	t.Helper()
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	b := file[from:to]
	clear(b[len(b)/2:])
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[record.ChecksummedFrom:], castagnoli))
	b[len(b)/2-3] ^= 1
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestZerosBehindAFullSegment: they were written ahead and cut off when the segment was rolled, but
// the disk did not learn of that. They end nothing.
func TestZerosBehindAFullSegment(t *testing.T) {
	k := kill(t, smallSegments(), 120)
	l := k.opened(t, DirOptions{}, func(path string) {
		previous := before(t, path)
		info, err := os.Stat(previous)
		if err != nil {
			t.Fatal(err)
		}
		cutFile(t, previous, info.Size()+400)
	})
	checkLacking(t, "opened", l, -1)
	if served, refused := readSound(t, l); len(served) != 40 || refused > 0 {
		t.Errorf("%d batches of 40 are served, %d offsets refused", len(served), refused)
	}
}

// TestAFullSegmentLostItsEnd: the disk did not keep the last batch of a segment that was rolled.
// What follows was acknowledged as well, and stays.
func TestAFullSegmentLostItsEnd(t *testing.T) {
	k := kill(t, smallSegments(), 120)
	last := slices.IndexFunc(k.all, func(b record.Batch) bool { return b.BaseOffset() == k.active }) - 1
	l := k.opened(t, DirOptions{}, func(path string) {
		previous := before(t, path)
		info, err := os.Stat(previous)
		if err != nil {
			t.Fatal(err)
		}
		cutFile(t, previous, info.Size()-int64(len(k.all[last])))
		// With a snapshot behind the gap, compaction may have taken the batch.
		if err := os.RemoveAll(segmentPath(filepath.Dir(path), k.active, snapshotSuffix)); err != nil {
			t.Fatal(err)
		}
	})
	k.lacksOnly(t, l, last)
}

// before returns the path of the segment's file before the one at path.
func before(t *testing.T, path string) string {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(filepath.Dir(path), "*"+logSuffix))
	if err != nil || len(segments) < 2 {
		t.Fatal(segments, err)
	}
	return segments[len(segments)-2]
}
