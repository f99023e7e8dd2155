package segment

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"testing/iotest"

	"varve/internal/base/memory"
)

func TestASpoolTakesOnlySpareMemory(t *testing.T) {
	t.Parallel()
	const size = 3<<20 + 77
	for name, c := range map[string]struct {
		pool     *memory.Pool
		inMemory int64
	}{
		"no pool":    {nil, minSpoolMemory},
		"small pool": {memory.NewPool(2<<20 - 2), 2 << 20},
		"large pool": {memory.NewPool(64 << 20), size},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want := noise(size)
			scratch := func(int64) (ScratchFile, error) { return os.CreateTemp(t.TempDir(), "") }
			s := &Spool{pool: c.pool, scratch: scratch}
			for piece := range slices.Chunk(want, 300_000) {
				noError(t, s.append(piece, 0.5))
			}
			if got := min(s.memoryBytes(), size); got != c.inMemory || (s.file == nil) != (got == size) {
				t.Errorf("%d bytes are in memory, and the file is %v", got, s.file)
			}

			got, err := io.ReadAll(iotest.HalfReader(io.NewSectionReader(s, 5, 2*size)))
			if err != nil || !bytes.Equal(got, want[5:]) {
				t.Errorf("%d bytes, or others: %v", len(got), err)
			}

			s.Close()
			if _, err := s.ReadAt(got, 0); !errors.Is(err, os.ErrClosed) {
				t.Errorf("a read after Close: %v", err)
			}
			if c.pool != nil && c.pool.Used() != 0 {
				t.Errorf("the pool lacks %d bytes", c.pool.Used())
			}
		})
	}
}
