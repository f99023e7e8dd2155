package latest

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"varve/internal/table"
	"varve/internal/table/datafile"
)

type storedRow struct {
	key       string
	partition int32
	offset    int64
	tombstone bool
}

func storedFile(t *testing.T, rows ...storedRow) *File {
	t.Helper()
	var file bytes.Buffer
	w := datafile.NewWriter(&file, table.BaseSchema())
	for _, r := range rows {
		w.Column(table.FieldKey).SetString(r.key)
		w.Column(table.FieldPartition).SetInt(r.partition)
		w.Column(table.FieldOffset).SetLong(r.offset)
		w.Column(table.FieldTombstone).SetBool(r.tombstone)
		_ = w.EndRow() // Close returns it
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &File{Data: io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, w.Size())}
}

func wantFound(t *testing.T, search func(*os.File, Found) error, want ...int64) {
	t.Helper()
	scratch, err := os.Create(filepath.Join(t.TempDir(), "spill"))
	if err != nil {
		t.Fatal(err)
	}
	defer scratch.Close()
	var got []int64
	err = search(scratch, func(_ int, _ int64, v datafile.Version) { got = append(got, v.Offset) })
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("found the offsets %v, want %v: %v", got, want, err)
	}
}

func TestATombstoneIsObsoleteWithoutAnyValue(t *testing.T) {
	t.Parallel()
	values := storedFile(t, storedRow{"superseded", 0, 1, false}, storedRow{"hidden", 1, 2, false})
	values.Superseded.Rows.Set(0, true)
	tombstones := storedFile(t, storedRow{"superseded", 0, 3, true}, storedRow{"hidden", 0, 4, true},
		storedRow{"gone", 0, 5, true}, storedRow{"gone", 1, 6, true})
	wantFound(t, func(scratch *os.File, found Found) error {
		return Obsolete(t.Context(), []*File{values, tombstones}, scratch, found)
	}, 5, 6)
}

func TestMissingTombstones(t *testing.T) {
	t.Parallel()
	before := storedFile(t, storedRow{"superseded", 0, 1, true}, storedRow{"value", 0, 2, false},
		storedRow{"present", 0, 3, true}, storedRow{"reused offset", 0, 4, true}, storedRow{"missing", 0, 5, true})
	before.Superseded.Rows.Set(0, true)
	after := storedFile(t, storedRow{"present", 0, 3, true}, storedRow{"other", 0, 4, false},
		storedRow{"missing", 1, 5, false})
	wantFound(t, func(scratch *os.File, found Found) error {
		return Missing(t.Context(), []*File{before}, []*File{after}, scratch, found)
	}, 5)
}
