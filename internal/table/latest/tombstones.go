package latest

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"slices"

	"varve/internal/table/datafile"
)

// ScratchPerRow is how many bytes of scratch space a row takes at most.
const ScratchPerRow = 2 * entryBytes

// A Found is called with a tombstone, and its place among some files.
type Found func(file int, row int64, v datafile.Version)

// Obsolete finds the tombstones for which none of a table's files has a value with their identity or their stored key.
// A superseded value counts, since a repair finds the deletes anew. Scratch space and errors are as in Resolve.
func Obsolete(ctx context.Context, files []*File, scratch *os.File, found Found) error {
	seeds, rows := newSeeds(), spill{file: scratch}
	twice := make([]datafile.Positions, len(files)) // the rows with two entries, until one is found unmatched
	err := scanRows(ctx, files, func(key, stored []byte, e entry) {
		if key == nil {
			return
		}
		e.key = seeds.hash(key)
		rows.add(e)
		if !bytes.Equal(key, stored) {
			e.key = seeds.hash(stored)
			rows.add(e)
			twice[e.file].Set(int64(e.row), e.Tombstone)
		}
	})
	if err != nil {
		return err
	}

	isTombstone := func(e entry) bool { return e.Tombstone }
	return rows.unmatched(ctx, isTombstone, func(file int, row int64, v datafile.Version) {
		if twice[file].Has(row) {
			twice[file].Set(row, false)
		} else {
			found(file, row, v)
		}
	})
}

// Missing finds the tombstones of the files before at whose offset the files after have no row. It leaves out
// the Superseded ones. Scratch space and errors are as in Resolve, with the files in this order.
func Missing(ctx context.Context, before, after []*File, scratch *os.File, found Found) error {
	rows := spill{file: scratch}
	isBefore := func(e entry) bool { return int(e.file) < len(before) }
	err := scanRows(ctx, slices.Concat(before, after), func(key, _ []byte, e entry) {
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
func scanRows(ctx context.Context, files []*File, visit func(key, stored []byte, e entry)) error {
	for i, f := range files {
		row := uint32(0)
		err := f.Scan(ctx, func(key, stored []byte, v datafile.Version) {
			visit(key, stored, entry{Version: v, file: uint32(i), row: row})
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
