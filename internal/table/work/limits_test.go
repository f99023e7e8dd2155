package work

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/base/reserve"
)

func TestPace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, began := Limits{Rate: func() int64 { return 10 << 20 }}, time.Now()
		if err := l.Pace(t.Context(), 101<<20); err != nil || time.Since(began).Round(time.Second) != 10*time.Second {
			t.Errorf("%v on the simulated clock: %v", time.Since(began), err)
		}
	})
}

func TestTempFileHasNoNameAndNeedsSpace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := Limits{Dir: func() (string, int64) { return dir, 100 }, Disk: reserve.New(reserve.Config{
		Space: func(string) (int64, int64) { return 1000, 110 }, MinFree: func(int64) int64 { return 10 }})}
	if _, err := l.TempFile(101); !errors.Is(err, ErrNoSpace) {
		t.Error(err)
	}
	f, err := l.TempFile(100)
	if err != nil {
		t.Fatal(err)
	}
	if names, err := os.ReadDir(dir); len(names) > 0 || err != nil || f.Close() != nil {
		t.Error(names, err)
	}
}

func TestTempFileIsWrittenBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, err := os.CreateTemp(t.TempDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		var written atomic.Int64
		writeBehind(f, 0, func(offset, n int64) error {
			written.CompareAndSwap(offset, offset+n)
			return nil
		})
		for _, size := range []int64{0, 3 << 20, 5 << 20} {
			err := f.Truncate(size + 100)
			time.Sleep(time.Second) //lint:allow test-sleep the clock is simulated
			if err != nil || written.Load() != size {
				t.Errorf("%d of %d bytes: %v", written.Load(), size, err)
			}
		}
	})
}
