// Package reserve hands out the space of log directories to background jobs. A reservation drops what the bucket
// has too, so a disk that is full of local copies has room for any job that fits beside the rest.
package reserve

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"varve/internal/base/textfmt"
)

// ErrNoSpace says that a job does not fit into a log directory, even without local copies.
var ErrNoSpace = errors.New("not enough disk space")

// A Reclaimer has files that may be dropped at any time. It must be safe for concurrent use.
type Reclaimer interface {
	// Reclaimable returns how many bytes of dir it could free.
	Reclaimable(dir string) int64
	// Reclaim frees at least so many bytes of dir if it can, and returns how many it has freed.
	Reclaim(dir string, bytes int64) int64
}

// Config of a Ledger.
type Config struct {
	// Space returns the size of a directory and its free bytes; negative: unknown, and all requests are granted.
	Space func(dir string) (total, usable int64)
	// MinFree returns how many bytes of a directory of that size are kept free for appends.
	MinFree func(total int64) int64
	// Capped says that Space goes by a cap, and so overlooks files without a name.
	Capped bool
	Now    func() time.Time // nil: time.Now
}

// A Ledger has the reservations of a broker. It is safe for concurrent use. The nil Ledger grants all requests.
type Ledger struct {
	cfg        Config
	reclaimers []Reclaimer
	granting   sync.Map // a *sync.Mutex for each directory, held during Reserve and before mu

	mu struct {
		sync.Mutex
		granted []*Reservation
		refused map[requestKey]refusal
	}
}

// New returns a Ledger without reservations.
func New(cfg Config) *Ledger {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	l := &Ledger{cfg: cfg}
	l.mu.refused = map[requestKey]refusal{}
	return l
}

// AddReclaimer adds one that is asked after the earlier ones. It must precede all other calls.
func (l *Ledger) AddReclaimer(r Reclaimer) { l.reclaimers = append(l.reclaimers, r) }

// A Request asks for Bytes in the log directory Dir.
type Request struct {
	Dir   string
	Bytes int64
	// Job names the work for people, as "erasure". Health shows it to users who may see no topic.
	Job string
	// Subject tells the requests of one job apart, as a partition does. A retry has the same one.
	Subject string
	// KeepMinFree is for files that stay, or grow. Other requests may use a part of the free minimum, as long as
	// they leave as much as they take.
	KeepMinFree bool
	// Optional says that the job goes on without the space, so that a refusal blocks nothing.
	Optional bool
}

// A Reservation is space that no other job gets. It is safe for concurrent use.
type Reservation struct {
	request  Request
	written  atomic.Int64
	file     atomic.Pointer[os.File]
	released atomic.Bool
}

// Release gives the space back. It may be called again.
func (r *Reservation) Release() { r.released.Store(true) }

// Bind has the reservation count what is written to file, which has no name, and end when that is closed.
func (r *Reservation) Bind(file *os.File) { r.file.Store(file) }

// Wrote notes bytes that were written to named files. The free space shows these, so they must not count twice.
func (r *Reservation) Wrote(bytes int64) { r.written.Add(bytes) }

// pending returns the bytes of r that the free space does not show.
func (r *Reservation) pending(capped bool) int64 {
	written := r.written.Load()
	if file := r.file.Load(); file != nil {
		info, err := file.Stat()
		switch {
		case errors.Is(err, os.ErrClosed):
			r.Release()
		case err == nil && capped:
			return max(r.request.Bytes, info.Size())
		case err == nil:
			written = info.Size()
		}
	}
	if r.released.Load() {
		return 0
	}
	return max(r.request.Bytes-written, 0)
}

// Reserve makes room for q, which the caller releases or binds to a file. It waits neither for uploads nor for
// other reservations: if q does not fit, it drops nothing, and the error is an ErrNoSpace.
func (l *Ledger) Reserve(q Request) (*Reservation, error) {
	r := &Reservation{request: q}
	if l == nil {
		return r, nil
	}
	lock, _ := l.granting.LoadOrStore(q.Dir, &sync.Mutex{})
	granting := lock.(*sync.Mutex)
	granting.Lock()
	defer granting.Unlock()

	missing := l.missing(q)
	if missing > 0 {
		if short := missing - l.Reclaimable(q.Dir); short > 0 {
			return nil, l.refuse(q, short)
		}
	}
	for _, from := range l.reclaimers {
		if missing > 0 {
			missing -= from.Reclaim(q.Dir, missing)
		}
	}
	if missing > 0 {
		return nil, l.refuse(q, missing)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.granted = append(l.mu.granted, r)
	delete(l.mu.refused, keyOf(q))
	return r, nil
}

// missing returns how many bytes have to be freed for q; none if that is not positive.
func (l *Ledger) missing(q Request) int64 {
	pending := l.Pending(q.Dir) // first, so that what is written meanwhile counts twice rather than never
	total, usable := l.cfg.Space(q.Dir)
	if total < 0 {
		return 0
	}
	headroom := l.cfg.MinFree(total)
	if !q.KeepMinFree {
		headroom = min(headroom, q.Bytes)
	}
	return q.Bytes + headroom + pending - usable
}

func (l *Ledger) refuse(q Request, short int64) error {
	if !q.Optional {
		l.noteRefusal(q)
	}
	return fmt.Errorf("%w: %s needs %s in %s, which is %s too much even without local copies", ErrNoSpace, q.Job,
		textfmt.Bytes(q.Bytes), q.Dir, textfmt.Bytes(short))
}

// Pending returns how many of the free bytes of dir are reserved.
func (l *Ledger) Pending(dir string) (bytes int64) {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	l.mu.granted = slices.DeleteFunc(l.mu.granted, func(r *Reservation) bool { return r.released.Load() })
	granted := slices.Clone(l.mu.granted)
	l.mu.Unlock()

	for _, r := range granted {
		if r.request.Dir == dir {
			bytes += r.pending(l.cfg.Capped)
		}
	}
	return bytes
}

// Reclaimable returns how many bytes of dir may be dropped. It looks at every log there.
func (l *Ledger) Reclaimable(dir string) (bytes int64) {
	if l == nil {
		return 0
	}
	for _, from := range l.reclaimers {
		bytes += from.Reclaimable(dir)
	}
	return bytes
}

// Available returns the size of the largest request that would be granted now and leaves the free minimum, for jobs
// that can choose their size. It is math.MaxInt64 if there is no known limit.
func (l *Ledger) Available(dir string) int64 {
	if l == nil {
		return math.MaxInt64
	}
	if total, _ := l.cfg.Space(dir); total < 0 {
		return math.MaxInt64
	}
	return max(l.Reclaimable(dir)-l.missing(Request{Dir: dir, KeepMinFree: true}), 0)
}
