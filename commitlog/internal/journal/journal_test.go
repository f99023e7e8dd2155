package journal

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"varve/internal/base/vfs"
)

var sample = []Entry{{Segment{"a-0", 7}, 0, []byte("first")}, {Segment{"b-1", 0}, 9, []byte("second")}}

// written returns a reused file with a frame for each entry of sample, and where these end.
func written(t testing.TB) (data []byte, ends []int) {
	path := filepath.Join(t.TempDir(), "journal")
	f, err := Create(vfs.OS(), path, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write := func() (err error) {
		ends = nil
		for _, e := range sample {
			var frame Frame
			frame.Add(e)
			err = errors.Join(err, f.Append(&frame))
			ends = append(ends, int(f.end))
		}
		return err
	}
	if err := errors.Join(write(), write(), f.Reset(3, true), write()); err != nil {
		t.Fatal(err)
	}
	if data, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	return data, ends
}

func TestAnyFlippedByte(t *testing.T) {
	t.Parallel()
	data, ends := written(t)
	for at := range data {
		data[at] ^= 1
		sequence, got, err := Decode(data)
		want := sample
		if at >= ends[0] && at < ends[1] { // it looks torn
			want = sample[:1]
		}
		if at >= fileHeader && at < ends[0] {
			if !errors.Is(err, ErrDamaged) {
				t.Fatalf("byte %d: %v, %v", at, got, err)
			}
		} else if err != nil || sequence != 3 || !reflect.DeepEqual(got, want) {
			t.Fatalf("byte %d: sequence %d, %v, %v", at, sequence, got, err)
		}
		data[at] ^= 1
	}
}

func FuzzDecode(f *testing.F) {
	data, ends := written(f)
	f.Add(data)
	f.Add(data[fileHeader+frameHeader : ends[0]])
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, _, err := Decode(data); err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatal(err)
		}

		// No checksum stands before this.
		entries, _ := appendEntries(nil, data)
		var frame Frame
		for _, e := range entries {
			frame.Add(e)
		}
		if len(entries) > 0 && string(frame.buf[frameHeader:]) != string(data) {
			t.Fatalf("%v are encoded otherwise", entries)
		}
	})
}
