package fetch

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"varve/commitlog"
	"varve/commitlog/record"
)

// FuzzKeepBatches keeps every other batch of bytes that lie partly in a file, and partly in memory.
func FuzzKeepBatches(f *testing.F) {
	var log []byte
	for _, size := range []int{0, 3950, 10, 9000, 1, 1, 1} {
		log = append(log, record.NewBuilder().Add(1, nil, make([]byte, size)).Build()...)
	}
	for _, inFile := range []uint16{0, 30, 5000, 60_000} {
		f.Add(log[:len(log)-1], inFile)
	}
	f.Fuzz(func(t *testing.T, data []byte, inFile uint16) {
		n := min(int(inFile), len(data))
		file, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = file.Close() }()
		if _, err := file.WriteAt(data[:n], 7); err != nil {
			t.Fatal(err)
		}
		r := PartitionResult{Records: commitlog.Slice{Bytes: len(data),
			Pieces: []commitlog.Piece{{File: file, Pos: 7, Len: n}, {Mem: data[n:], Len: len(data) - n}}}}

		var ranges [][2]int
		var want []byte
		at, keep := 0, false
		err = r.Headers(func(h record.Batch) bool {
			end := at + int(h.Size())
			if keep {
				ranges, want = append(ranges, [2]int{at, end}), append(want, data[at:end]...)
			}
			at, keep = end, !keep
			return true
		})
		if whole := len(record.Whole(data)); err != nil || at != whole {
			t.Fatalf("visited %d bytes of %d: %v", at, whole, err)
		}
		r.Keep(ranges)
		if got, err := r.Records.AppendTo(nil); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("kept %d bytes, want %d: %v", len(got), len(want), err)
		}
	})
}
