package latest

import (
	"cmp"
	"context"
	"hash/maphash"
	"os"
	"slices"

	"varve/internal/table/datafile"
)

// ScratchPerRow is how many bytes of scratch space a row takes at most.
const ScratchPerRow = entryBytes

// A Found is called with a tombstone, and its place among some files.
type Found func(file int, row int64, v datafile.Version)

// Obsolete finds the tombstones whose key has no value in any of a table's files. A superseded value counts, since a
// repair finds the deletes anew. Scratch space and errors are as in Resolve.
func Obsolete(ctx context.Context, files []*File, scratch *os.File, found Found) error {
	seeds, rows := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, spill{file: scratch}
	err := scanRows(ctx, files, func(key []byte, e entry) {
		if key != nil {
			e.key = hash{maphash.Bytes(seeds[0], key), maphash.Bytes(seeds[1], key)}
			rows.add(e)
		}
	})
	if err != nil {
		return err
	}
	return rows.unmatched(ctx, func(e entry) bool { return e.Tombstone }, found)
}

// Missing finds the tombstones of the files before at whose offset the files after have no row. It leaves out
// the Superseded ones. Scratch space and errors are as in Resolve, with the files in this order.
func Missing(ctx context.Context, before, after []*File, scratch *os.File, found Found) error {
	rows := spill{file: scratch}
	isBefore := func(e entry) bool { return int(e.file) < len(before) }
	err := scanRows(ctx, slices.Concat(before, after), func(key []byte, e entry) {
		if !isBefore(e) || e.Tombstone && key != nil && !before[e.file].Superseded.Rows.Has(int64(e.row)) {
			e.key = hash{uint64(e.Partition), uint64(e.Offset)}
			rows.add(e)
		}
	})
	if err != nil {
		return err
	}
	return rows.unmatched(ctx, isBefore, found)
}

// scanRows visits all rows of files. The entries have no key yet.
func scanRows(ctx context.Context, files []*File, visit func(key []byte, e entry)) error {
	for i, f := range files {
		row := uint32(0)
		err := f.Scan(ctx, func(key, _ []byte, v datafile.Version) {
			visit(key, entry{Version: v, file: uint32(i), row: row})
			row++
		})
		if err != nil {
			return &datafile.SourceError{Index: i, Err: err}
		}
	}
	return nil
}

// unmatched consumes s, and finds the wanted entries whose key has no entry that is not wanted.
func (s *spill) unmatched(ctx context.Context, isWanted func(entry) bool, found Found) error {
	for i := 0; i < spillBuckets && s.err == nil && ctx.Err() == nil; i++ {
		var wanted []entry
		matched := map[hash]bool{}
		for e := range s.entries(i) {
			if isWanted(e) {
				wanted = append(wanted, e)
			} else {
				matched[e.key] = true
			}
		}
		for _, e := range wanted {
			if !matched[e.key] {
				found(int(e.file), int64(e.row), e.Version)
			}
		}
	}
	return cmp.Or(s.err, ctx.Err())
}
