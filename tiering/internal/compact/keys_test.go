package compact

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"varve/internal/base/reserve"
)

// A disk has scratch files in memory, and so much room.
type disk struct{ room, used, peak int64 }

type memoryFile struct {
	disk *disk
	data []byte
}

func (d *disk) store(blockEntries, maxBytes int64) *blockStore {
	return &blockStore{blockBytes: blockEntries * entryBytes, maxBytes: maxBytes, create: func(n int64) (File, error) {
		if d.used+n > d.room {
			return nil, reserve.ErrNoSpace
		}
		d.used += n
		d.peak = max(d.peak, d.used)
		return &memoryFile{d, make([]byte, n)}, nil
	}}
}

func (f *memoryFile) ReadAt(b []byte, at int64) (int, error)  { return copy(b, f.data[at:]), nil }
func (f *memoryFile) WriteAt(b []byte, at int64) (int, error) { return copy(f.data[at:], b), nil }

func (f *memoryFile) Close() error {
	f.disk.used -= int64(len(f.data))
	return nil
}

// Whatever memory and disk a pass has, the same records go. Less disk costs scans.
func TestOnlyTheLastCommittedRecordOfAKeyStays(t *testing.T) {
	t.Parallel()
	const records, keys, expireBelow = 20_000, 6000, 10_000
	const allEntries = records * entryBytes
	type entry struct {
		key                        string
		isTombstone, isUncommitted bool
	}
	rnd := rand.New(rand.NewPCG(1, 0))
	entries := make([]entry, records)
	last := map[string]int{}
	for i := range entries {
		entries[i] = entry{fmt.Sprint(rnd.IntN(keys)), rnd.IntN(5) == 0, rnd.IntN(5) == 0}
		if !entries[i].isUncommitted {
			last[entries[i].key] = i
		}
	}

	for name, c := range map[string]struct {
		memory, maxBytes, room int64
		minScans, maxScans     int
	}{
		"plenty":              {1 << 30, math.MaxInt64, 1 << 30, 1, 1},
		"memory for two keys": {2 * bytesPerKey, math.MaxInt64, 1 << 30, 1, 1},
		"a limit on the disk": {1 << 30, allEntries / 4, 1 << 30, 3, 5},
		"a full disk":         {1 << 30, math.MaxInt64, allEntries / 4, 3, 6},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &disk{room: c.room}
			store := d.store(4, c.maxBytes)
			r := resolver{keyIndex: newKeyIndex(store, c.memory), expireBelow: expireBelow, lastBatch: records,
				flags: newFlags((&disk{room: 1 << 30}).store(4, math.MaxInt64), c.memory)}

			scans := 0
			for more := true; more; more = r.nextScan() {
				scans++
				for i, e := range entries {
					if e.isUncommitted {
						r.flags.set(int64(i), uncommitted)
					}
					if err := r.add([]byte(e.key), int64(i), e.isTombstone); err != nil {
						t.Fatal(err)
					}
				}
				if err := r.resolve(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			store.close()

			gone := int64(0)
			for i, e := range entries {
				latest, ok := last[e.key]
				want := ok && (i < latest || i == latest && e.isTombstone && i < expireBelow)
				if got := r.flags.has(int64(i), removed); got != want {
					t.Fatalf("record %d, %+v: removed is %v", i, e, got)
				}
				if want && i > 0 && i < records-1 {
					gone++
				}
			}
			if got := r.flags.countRemoved(1, records-1); got != gone {
				t.Errorf("%d records count as removed, want %d", got, gone)
			}
			if scans < c.minScans || scans > c.maxScans || d.peak > c.maxBytes || d.used != 0 || !r.keepsTombstones {
				t.Errorf("%d scans with %d bytes, of which %d are left", scans, d.peak, d.used)
			}
			if int64(len(r.flags.pages)) > max(c.memory/store.blockBytes, 1) {
				t.Errorf("%d pages are in memory", len(r.flags.pages))
			}
		})
	}
}

func TestAKeyWithMoreRecordsThanTheDiskTakesEndsTheScan(t *testing.T) {
	t.Parallel()
	x := newKeyIndex((&disk{room: 1 << 30}).store(1, 100*entryBytes), 1<<20)
	var err error
	for more := true; more && err == nil; more = x.nextScan() {
		for i := int64(0); i < 200 && err == nil; i++ {
			err = x.add([]byte("hot"), i, false)
		}
	}
	if !errors.Is(err, errScratchFull) {
		t.Errorf("got %v", err)
	}
}
