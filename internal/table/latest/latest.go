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

func (f *File) supersede(row uint32) {
	f.Superseded.set(row, true)
	f.Hidden.set(row, false)
}

// hide keeps a row from being in both kinds of deletes.
func (f *File) hide(row uint32, hidden bool) {
	f.Hidden.set(row, hidden && !f.Superseded.Rows.Has(int64(row)))
}

// Deletes are rows of a file.
type Deletes struct {
	Rows    datafile.Positions
	Changed bool // by Resolve
}

func (d *Deletes) set(row uint32, in bool) { d.Changed = d.Rows.Set(int64(row), in) || d.Changed }

// A hash stands for a key. It has 128 bits and random seeds, so keys neither collide nor can be read from the disk.
type hash [2]uint64

// An entry is a row, among those with its identity or among those with its stored key.
type entry struct {
	datafile.Version
	key       hash   // of the identity
	encoding  uint32 // a hash of the stored key
	byBytes   bool   // key is that of the stored key, and encoding that of the identity
	file, row uint32
}

// A place is a key in a partition.
type place struct {
	key       hash
	partition int64
}

// Resolve updates the deletes of files for the keys in the new ones, which come first. It reads each file's keys once,
// or twice if equal stored keys have different identities, and takes ScratchPerRow bytes of the empty file scratch.
// What fails in a file is a *datafile.SourceError.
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

	r := resolver{files: files, seeds: newSeeds(), touched: make(datafile.Positions, min(1+newBytes/16, 1<<20))}
	again, err := r.pass(ctx, scratch)
	if again && err == nil {
		_, err = r.pass(ctx, scratch)
	}
	return err
}

// seeds are those of a hash.
type seeds [2]maphash.Seed

func newSeeds() seeds { return seeds{maphash.MakeSeed(), maphash.MakeSeed()} }

func (s seeds) hash(key []byte) hash { return hash{maphash.Bytes(s[0], key), maphash.Bytes(s[1], key)} }

// A resolver is one call of Resolve.
type resolver struct {
	files []*File
	seeds seeds
	// touched has a bit for each identity and stored key to resolve. A false positive only has another one resolved
	// again.
	touched datafile.Positions
}

func (r *resolver) bit(keyHash uint32) int64 { return int64(keyHash) % int64(64*len(r.touched)) }

// pass resolves the touched keys. again says that an identity has lost a row to another one, and is now touched.
func (r *resolver) pass(ctx context.Context, scratch *os.File) (again bool, _ error) {
	rows := spill{file: scratch}
	for i := range r.files {
		if err := r.spillTouched(ctx, i, &rows); err != nil {
			return false, &datafile.SourceError{Index: i, Err: err}
		}
	}

	for i := 0; i < spillBuckets && rows.err == nil && ctx.Err() == nil; i++ {
		last := map[place]entry{} // by stored key
		decide(r.files, func(yield func(entry) bool) {
			for e := range rows.entries(i) {
				if e.byBytes {
					again = r.compact(last, e) || again
				} else if !yield(e) {
					return
				}
			}
		})
	}
	return again, cmp.Or(rows.err, ctx.Err())
}

// spillTouched adds the rows of a file whose identity or stored key is touched.
func (r *resolver) spillTouched(ctx context.Context, file int, rows *spill) error {
	f, next := r.files[file], uint32(0)
	isTouched := func(keyHash uint32) bool {
		if f.New {
			r.touched.Set(r.bit(keyHash), true)
		}
		return r.touched.Has(r.bit(keyHash))
	}
	return f.Scan(ctx, func(key, stored []byte, v datafile.Version) {
		row := next
		if next++; key == nil { // no other row replaces it
			f.Superseded.set(row, v.Tombstone)
			return
		}
		counts := !f.Superseded.Rows.Has(int64(row))
		identity := uint32(maphash.Bytes(r.seeds[0], key))
		encoding := identity
		if f.Keys.Decoder != nil {
			encoding = uint32(maphash.Bytes(r.seeds[0], stored))
		}

		if isTouched(identity) && counts {
			rows.add(entry{v, r.seeds.hash(key), encoding, false, uint32(file), row})
		}
		if f.Keys.Decoder != nil && isTouched(encoding) && counts {
			rows.add(entry{v, r.seeds.hash(stored), identity, true, uint32(file), row})
		}
	})
}

// compact supersedes e or the row with its stored key in last, as compaction does. Their identities differ if a header
// names another schema or none, or if the schema is gone. It then touches that of the loser, and returns true.
func (r *resolver) compact(last map[place]entry, e entry) (touched bool) {
	at := place{e.key, int64(e.Partition)}
	loser, ok := keepLater(last, at, e)
	if !ok {
		return false
	}
	r.files[loser.file].supersede(loser.row)
	if loser.encoding == last[at].encoding {
		return false
	}
	r.touched.Set(r.bit(loser.encoding), true)
	return true
}

// decide takes all rows of some identities.
func decide(files []*File, entries iter.Seq[entry]) {
	type encodedPlace struct {
		place
		encoding uint32
	}

	last, earlier := map[place]entry{}, map[encodedPlace]entry{}
	for e := range entries {
		at := place{e.key, int64(e.Partition)}
		loser, ok := keepLater(last, at, e)
		if ok && loser.encoding != last[at].encoding {
			loser, ok = keepLater(earlier, encodedPlace{at, loser.encoding}, loser)
		}
		if ok {
			files[loser.file].supersede(loser.row)
		}
	}
	// The log keeps the last row of each encoding, so the table does: that keeps the tombstone which hides it.
	for at, e := range earlier {
		if e.encoding == last[at.place].encoding {
			files[e.file].supersede(e.row)
		} else {
			files[e.file].hide(e.row, true)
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
		files[e.file].hide(e.row, e.Tombstone || e != newest[e.key])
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
