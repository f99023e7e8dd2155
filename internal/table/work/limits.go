package work

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/internal/base/memory"
	"varve/internal/base/reserve"
	"varve/internal/base/vfs"
)

// ErrNoSpace is returned if a temporary file would take disk space that the logs need.
var ErrNoSpace = reserve.ErrNoSpace

// Limits keep the work on tables from disturbing clients. The zero value limits nothing. It is safe for concurrent use.
type Limits struct {
	Memory *memory.Pool // for history and rewrites
	Rate   func() int64 // bytes per second, at least 1; may change
	// Dir returns a directory whose *.tmp files are removed at startup, and about how many bytes may be written
	// there. The path is empty if no directory works.
	Dir  func() (path string, free int64)
	Disk *reserve.Ledger

	once    sync.Once
	limiter *rate.Limiter
}

// Pace waits until the rate allows for that many bytes, or ctx ends.
func (l *Limits) Pace(ctx context.Context, bytes int64) error {
	const burst = 1 << 20
	l.once.Do(func() { l.limiter = rate.NewLimiter(burst, burst) })
	for l.Rate != nil && bytes > 0 && ctx.Err() == nil {
		limit := l.Rate()
		n := min(bytes, burst, limit) // at most a second's worth, so that a new rate soon takes effect
		bytes -= n
		l.limiter.SetLimit(rate.Limit(limit))
		if delay := l.limiter.ReserveN(time.Now(), int(n)).Delay(); delay > 10*time.Millisecond {
			select {
			case <-time.After(delay):
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}

// TempFile returns an empty file for about that many bytes, or ErrNoSpace. It has no name, so it is gone when the
// caller closes it or the process ends.
func (l *Limits) TempFile(bytes int64) (*os.File, error) {
	dir := os.TempDir()
	if l.Dir != nil {
		dir, _ = l.Dir()
	}
	if dir == "" {
		return nil, fmt.Errorf("%w: no log directory works", ErrNoSpace)
	}
	space, err := l.Disk.Reserve(reserve.Request{Dir: dir, Bytes: bytes, Job: "work on tables",
		Subject: strconv.FormatInt(bytes, 10), KeepMinFree: true}) // a retry asks for the same size
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, uuid.NewString()+".tmp")
	f, err := vfs.OS().CreateScratch(path)
	if err != nil {
		space.Release()
		return nil, err
	}
	space.Bind(f.OS())
	writeBehind(f.OS(), 0, f.WriteBack)
	return f.OS(), nil
}

// writeBehind sends a growing file to the disk in small steps, until it is closed. Producers may wait for a syncfs,
// which would else have to write all of it.
func writeBehind(f *os.File, written int64, writeBack func(offset, n int64) error) {
	const step, interval = 1 << 20, 50 * time.Millisecond
	time.AfterFunc(interval, func() {
		info, err := f.Stat()
		for ; err == nil && written+step <= info.Size(); written += step {
			err = writeBack(written, step)
		}
		if err != nil {
			_ = f.Close() // its bytes may be lost, so its owner must fail
			return
		}
		writeBehind(f, written, writeBack)
	})
}

// Free returns how many bytes temporary files may take now.
func (l *Limits) Free() int64 {
	if l.Dir == nil {
		return math.MaxInt64
	}
	_, free := l.Dir()
	return free
}
