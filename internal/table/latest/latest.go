// Package latest finds the current row of each key in the data files of a table: in each partition the one with the
// highest offset, and among those the newest. The result does not depend on the order in which files arrive.
package latest

import (
	"cmp"
	"context"
	"hash/maphash"
	"io"
	"iter"
	"os"

	"varve/internal/table/datafile"
)

// A File is a data file, and the rows of it that engines are not to see.
type File struct {
	Data *io.SectionReader
	Keys Keys // of its table
	New  bool // its rows were never compared with the others
	// Superseded rows have a later one with the same stored key in their partition: compaction removes them, and they
	// never count again. Hidden ones are tombstones, or lose to another partition or another encoding of their key.
	Superseded, Hidden Deletes
}

// Deletes are rows of a file.
type Deletes struct {
	Rows    datafile.Positions
	Changed bool // by Resolve
}

func (d *Deletes) set(row uint32, in bool) { d.Changed = d.Rows.Set(int64(row), in) || d.Changed }

// A hash stands for a key. It has 128 bits and random seeds, so keys neither collide nor can be read from the disk.
type hash [2]uint64

// An entry is a row.
type entry struct {
	datafile.Version
	key       hash
	encoding  uint32 // a hash of the stored key
	file, row uint32
}

// Resolve updates the deletes of files for the keys in the new ones, which come first. It reads each file's keys once,
// and takes ScratchPerRow bytes of the empty file scratch. What fails in a file is a *datafile.SourceError.
func Resolve(ctx context.Context, files []*File, scratch *os.File) error {
	var newBytes int64
	for _, f := range files {
		if f.New {
			newBytes += f.Data.Size()
		}
	}
	if newBytes == 0 {
		return nil
	}
	// A false positive only has another key resolved again.
	touched := make(datafile.Positions, min(1+newBytes/16, 1<<20))
	seeds, rows := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, spill{file: scratch}
	for i, f := range files {
		next := uint32(0)
		err := f.Scan(ctx, func(key, stored []byte, v datafile.Version) {
			row := next
			if next++; key == nil { // no other row replaces it
				f.Superseded.set(row, v.Tombstone)
				return
			}
			first := maphash.Bytes(seeds[0], key)
			bit := int64(first % uint64(64*len(touched)))
			if f.New {
				touched.Set(bit, true)
			}
			if touched.Has(bit) && !f.Superseded.Rows.Has(int64(row)) {
				encoding := uint32(maphash.Bytes(seeds[0], stored))
				rows.add(entry{v, hash{first, maphash.Bytes(seeds[1], key)}, encoding, uint32(i), row})
			}
		})
		if err != nil {
			return &datafile.SourceError{Index: i, Err: err}
		}
	}
	for i := 0; i < spillBuckets && rows.err == nil && ctx.Err() == nil; i++ {
		decide(files, rows.entries(i))
	}
	return cmp.Or(rows.err, ctx.Err())
}

// decide takes all rows of some keys.
func decide(files []*File, entries iter.Seq[entry]) {
	type place struct {
		key       hash
		partition int64
	}
	type encodedPlace struct {
		place
		encoding uint32
	}
	supersede := func(e entry) {
		files[e.file].Superseded.set(e.row, true)
		files[e.file].Hidden.set(e.row, false)
	}

	last, earlier := map[place]entry{}, map[encodedPlace]entry{}
	for e := range entries {
		at := place{e.key, int64(e.Partition)}
		loser, ok := keepLater(last, at, e)
		if ok && loser.encoding != last[at].encoding {
			loser, ok = keepLater(earlier, encodedPlace{at, loser.encoding}, loser)
		}
		if ok {
			supersede(loser)
		}
	}
	// The log keeps the last row of each encoding, so the table does: that keeps the tombstone which hides it.
	for at, e := range earlier {
		if e.encoding == last[at.place].encoding {
			supersede(e)
		} else {
			files[e.file].Hidden.set(e.row, true)
		}
	}

	newest := make(map[hash]entry, len(last))
	for _, e := range last {
		// Added partitions have the higher numbers.
		if n, found := newest[e.key]; !found || e.Time > n.Time || e.Time == n.Time && e.Partition > n.Partition {
			newest[e.key] = e
		}
	}
	for _, e := range last {
		files[e.file].Hidden.set(e.row, e.Tombstone || e != newest[e.key])
	}
}

// keepLater leaves the entry with the higher offset in m. It returns the other, if m had one.
func keepLater[K comparable](m map[K]entry, at K, e entry) (loser entry, ok bool) {
	loser, ok = m[at]
	if ok && e.Offset <= loser.Offset {
		return e, true
	}
	m[at] = e
	return loser, ok
}
