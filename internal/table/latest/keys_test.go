package latest

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/recordkey"
	"varve/internal/table"
	"varve/internal/table/datafile"
)

// decodedFile returns a file with one row, whose key has decoded to identity.
func decodedFile(t *testing.T, r storedRow, identity string) *File {
	t.Helper()
	schema := table.WithKeyField(table.BaseSchema())
	keys := Keys{Field: table.KeyField(schema), Decoder: recordkey.NewDecoder(nil, recordkey.Topic{})}

	var file bytes.Buffer
	w := datafile.NewWriter(&file, schema)
	w.Column(table.FieldKey).SetString(r.key)
	w.Column(table.FieldPartition).SetInt(r.partition)
	w.Column(table.FieldOffset).SetLong(r.offset)
	w.Column(table.FieldTombstone).SetBool(r.tombstone)
	if identity != "" {
		w.Column(keys.Field).SetString(identity)
	}
	_ = w.EndRow() // Close returns it
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &File{Data: io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, w.Size()), Keys: keys}
}

func TestEqualStoredKeysReplaceEachOther(t *testing.T) {
	t.Parallel()
	scratch, err := os.Create(filepath.Join(t.TempDir(), "spill"))
	if err != nil {
		t.Fatal(err)
	}
	defer scratch.Close()
	files := []*File{
		decodedFile(t, storedRow{"other encoding", 0, 0, false}, `{"id":7}`), // the log keeps it
		decodedFile(t, storedRow{"7", 0, 1, false}, `{"id":7}`),
		decodedFile(t, storedRow{"7", 0, 2, false}, `{"renamed":7}`),
		decodedFile(t, storedRow{"8", 0, 3, false}, `{"id":8}`),
		decodedFile(t, storedRow{"8", 0, 4, true}, ""), // without the header
	}
	const want = "visible superseded visible superseded hidden"

	r := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		var known []*File
		order := r.Perm(len(files))
		for _, i := range order {
			*files[i] = File{Data: files[i].Data, Keys: files[i].Keys, New: true}
			known = slices.Insert(known, 0, files[i])
			if err := Resolve(t.Context(), known, scratch); err != nil {
				t.Fatal(err)
			}
			files[i].New = false
		}

		names := map[[2]bool]string{{}: "visible", {true, false}: "superseded", {false, true}: "hidden"}
		var got []string
		for _, f := range files {
			got = append(got, names[[2]bool{f.Superseded.Rows.Has(0), f.Hidden.Rows.Has(0)}])
		}
		if strings.Join(got, " ") != want {
			t.Fatalf("in the order %v, the rows are %q", order, got)
		}
	}
}

func TestAValueWithItsStoredKeyKeepsATombstone(t *testing.T) {
	t.Parallel()
	files := []*File{
		decodedFile(t, storedRow{"7", 0, 0, false}, `{"id":7}`),
		decodedFile(t, storedRow{"7", 0, 1, true}, ""),
		decodedFile(t, storedRow{"7", 1, 2, true}, `{"renamed":7}`),
		decodedFile(t, storedRow{"other encoding", 0, 3, true}, `{"id":7}`),
		decodedFile(t, storedRow{"8", 0, 4, true}, `{"id":8}`),
	}
	wantFound(t, func(scratch *os.File, found Found) error { return Obsolete(t.Context(), files, scratch, found) }, 4)
}
