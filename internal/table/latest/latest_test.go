package latest

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"varve/internal/table"
	"varve/internal/table/datafile"
)

// Few keys in many rows fill their buckets, so entries go through the disk.
func TestResolveIgnoresTheOrderOfFiles(t *testing.T) {
	t.Parallel()
	const keys, partitions, files, rows = 8, 2, 6, 600
	scratch, err := os.Create(filepath.Join(t.TempDir(), "spill"))
	if err != nil {
		t.Fatal(err)
	}
	defer scratch.Close()
	r := rand.New(rand.NewPCG(1, 2))
	var last [keys][partitions]datafile.Version
	var all []*File
	for i := range files {
		var file bytes.Buffer
		w := datafile.NewWriter(&file, table.BaseSchema())
		for row := range rows {
			key := r.IntN(keys)
			v := datafile.Version{Offset: int64(i*rows + row), Time: r.Int64N(1e9), Partition: r.Int32N(partitions),
				Tombstone: r.IntN(4) == 0}
			last[key][v.Partition] = v
			w.Column(table.FieldKey).SetString(fmt.Sprint(key))
			w.Column(table.FieldPartition).SetInt(v.Partition)
			w.Column(table.FieldOffset).SetLong(v.Offset)
			w.Column(table.FieldTimestamp).SetLong(v.Time)
			w.Column(table.FieldTombstone).SetBool(v.Tombstone)
			_ = w.EndRow() // Close returns it
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		all = append(all, &File{Data: io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, w.Size())})
	}
	visible := map[int64]bool{}
	for _, versions := range last {
		v := slices.MaxFunc(versions[:], func(a, b datafile.Version) int { return int(a.Time - b.Time) })
		visible[v.Offset] = !v.Tombstone
	}

	for atOnce := 1; atOnce <= files; atOnce++ {
		var known []*File
		for batch := range slices.Chunk(r.Perm(files), atOnce) {
			for _, f := range known {
				f.New = false
			}
			for _, i := range batch {
				*all[i] = File{Data: all[i].Data, New: true}
				known = slices.Insert(known, 0, all[i])
			}
			if err := Resolve(t.Context(), known, scratch); err != nil {
				t.Fatal(err)
			}
		}
		for offset := range int64(files * rows) {
			f, row := all[offset/rows], offset%rows
			if deleted := f.Hidden.Rows.Has(row) != f.Superseded.Rows.Has(row); deleted == visible[offset] {
				t.Fatalf("%d files at once: offset %d is deleted: %t", atOnce, offset, deleted)
			}
		}
	}
}

func TestOnlyTheSameEncodingSupersedes(t *testing.T) {
	t.Parallel()
	encodings := []uint32{1, 2, 1, 3, 2, 3}
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var entries []entry
		for _, i := range r.Perm(len(encodings)) {
			entries = append(entries,
				entry{Version: datafile.Version{Offset: int64(i)}, encoding: encodings[i], row: uint32(i)})
		}
		var f File
		decide([]*File{&f}, slices.Values(entries))
		if f.Superseded.Rows[0] != 0b001011 || f.Hidden.Rows[0] != 0b010100 {
			t.Fatalf("%v: superseded are %b, hidden %b", entries, f.Superseded.Rows, f.Hidden.Rows)
		}
	}
}
