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
	// Superseded rows have a later one in their partition, and never count again. Hidden ones are tombstones, or older
	// than a row in another partition.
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
	file, row uint32
}

// Resolve updates the deletes of files for the keys in the new ones, which come first. It reads each file's keys once,
// and takes up to 45 bytes of the empty file scratch for a row. What fails in a file is a *datafile.SourceError.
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
		err := f.Scan(ctx, func(key []byte, v datafile.Version) {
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
				rows.add(entry{v, hash{first, maphash.Bytes(seeds[1], key)}, uint32(i), row})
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
	last := map[place]entry{}
	for e := range entries {
		at := place{e.key, int64(e.Partition)}
		loser, found := last[at]
		if !found || e.Offset > loser.Offset {
			last[at] = e
		} else {
			loser = e
		}
		if found {
			files[loser.file].Superseded.set(loser.row, true)
			files[loser.file].Hidden.set(loser.row, false)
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
