package diskspace

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/base/vfs"
)

const (
	// Records leave one part in slackShare of a cap to files that grow between two scans.
	slackShare = 16
	// markerBytes is the size of a transaction marker. Markers may use half of the slack, because an
	// open transaction holds up the uploads that free space.
	markerBytes = 78
	// scanInterval is how often the files of a capped directory are added up.
	scanInterval = 5 * time.Second
	// A measurement is due when one part in wakeShare of the usable space, or minWakeBytes, was written.
	wakeShare, minWakeBytes = 8, 1 << 20
)

var errCap = fmt.Errorf("varve.log.dir.max.bytes is reached: %w", syscall.EDQUOT)

// A Budget is the space of one log directory. It is safe for concurrent use, except for Measure.
// The nil Budget that Of may return has no cap, and never throttles.
type Budget struct {
	path     string
	maxBytes int64
	wake     jobs.Signal

	used   atomic.Int64 // as last measured, plus what was written to segments since
	wakeAt atomic.Int64 // value of used
	status atomic.Pointer[Status]

	scan struct {
		at       time.Time
		logs     int
		overhead int64 // bytes other than the records of open logs
	}
	mu struct {
		sync.Mutex
		paidAt time.Time // when the throttle has let all charged bytes pass
	}
}

// New returns the Budget of the directory at path. A negative maxBytes sets no cap. wake is notified
// when so much was written that Measure is due.
func New(path string, maxBytes int64, wake jobs.Signal) *Budget {
	return &Budget{path: path, maxBytes: maxBytes, wake: wake}
}

var registry struct {
	sync.Mutex // of writers, which replace the map
	byPath     atomic.Pointer[map[string]*Budget]
}

// Register has Of return b, until Unregister. The caller holds the directory's lock.
func (b *Budget) Register() { editRegistry(func(m map[string]*Budget) { m[b.path] = b }) }

// Unregister forgets the Budget of path.
func Unregister(path string) { editRegistry(func(m map[string]*Budget) { delete(m, path) }) }

func editRegistry(edit func(map[string]*Budget)) {
	registry.Lock()
	defer registry.Unlock()
	next := map[string]*Budget{}
	if old := registry.byPath.Load(); old != nil {
		maps.Copy(next, *old)
	}
	edit(next)
	registry.byPath.Store(&next)
}

// Of returns the Budget of the log directory at path, or nil.
func Of(path string) *Budget {
	if m := registry.byPath.Load(); m != nil {
		return (*m)[path]
	}
	return nil
}

// Space is vfs.Space for a log directory, within its cap.
func Space(path string) (total, usable int64) {
	total, usable = vfs.Space(path)
	b := Of(path)
	if b == nil || b.maxBytes < 0 {
		return total, usable
	}
	left := max(b.limit()-b.used.Load(), 0)
	if total < 0 {
		return b.limit(), left
	}
	return min(total, b.limit()), min(usable, left)
}

func (b *Budget) limit() int64 { return b.maxBytes - b.maxBytes/slackShare }

// Wake returns the signal that New was given.
func (b *Budget) Wake() jobs.Signal {
	if b == nil {
		return nil
	}
	return b.wake
}

// Admit is the hook of the directory's vfs.FS. It counts writes to segments, and refuses those beyond
// the cap with EDQUOT.
func (b *Budget) Admit(op vfs.Op) error {
	if op.Kind != vfs.Write || !strings.HasSuffix(op.Path, ".log") && !strings.HasSuffix(op.Path, ".log.cleaned") {
		return nil
	}
	n := int64(len(op.Data))
	limit := b.limit()
	if n <= markerBytes {
		limit = (limit + b.maxBytes) / 2
	}
	if b.maxBytes >= 0 && b.used.Load()+n > limit {
		return errCap
	}
	if b.used.Add(n) >= b.wakeAt.Load() {
		b.wake.Notify()
	}
	return nil
}

// Measure updates what the directory uses, and restores its reserve file. logs is the number of its
// open logs, and logBytes returns the size of their records. One goroutine at a time may call it.
func (b *Budget) Measure(logs int, logBytes func() int64, now time.Time) {
	if b == nil {
		return
	}
	// A log that was opened since the last scan would count twice.
	if b.maxBytes >= 0 && (logs != b.scan.logs || now.Sub(b.scan.at) >= scanInterval) {
		before := logBytes()
		b.scan.at, b.scan.logs, b.scan.overhead = now, logs, max(vfs.TreeBytes(b.path)-before, 0)
	}
	used := logBytes() + b.scan.overhead
	b.used.Store(used)

	_, usable := Space(b.path)
	b.wakeAt.Store(used + max(usable/wakeShare, minWakeBytes))
	if usable > 2*reserveBytes {
		_ = FillReserve(b.path) // the next call tries again, and the logs report a disk that fails
	}
}
