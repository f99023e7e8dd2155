package reader

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

const (
	// fillTimeout bounds one read of a small object or of the manifest.
	fillTimeout = 30 * time.Second
	// failurePause is how long a failed fill is answered with its error before it is tried again.
	failurePause = time.Second
	// maxFailures bounds how many failures are remembered.
	maxFailures = 1024
)

var errStopping = kafkaerr.New(kerr.KafkaStorageError, "the broker is stopping")

// noWait is a wait that has ended.
var noWait = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// fills are reads from the bucket or the manifest that are under way, at most one for each key.
// They go on if the client that asked first gives up: others may wait, too. A fill itself stores
// what it brings, and fills only tells those who wait when to look there again.
type fills[K comparable] struct {
	ctx     context.Context
	running *sync.WaitGroup
	slots   chan struct{} // one per read that start has under way
	// stored reports whether a fill has brought a key already. It must be quick, because it is
	// called under mu. nil: every start reads anew.
	stored func(K) bool

	mu struct {
		sync.Mutex
		waiting map[K]chan struct{} // closed when the fill has ended
		failed  map[K]failure
	}
}

type failure struct {
	err   error
	until time.Time
}

func newFills[K comparable](ctx context.Context, running *sync.WaitGroup, slots int, stored func(K) bool) *fills[K] {
	f := &fills[K]{ctx: ctx, running: running, slots: make(chan struct{}, slots), stored: stored}
	f.mu.waiting = map[K]chan struct{}{}
	f.mu.failed = map[K]failure{}
	return f
}

// start begins to fill k unless that goes on already, and returns the channel that closes at its
// end; or the error with which it failed a moment ago. The fill has fillTimeout.
func (f *fills[K]) start(k K, fill func(ctx context.Context) error) (<-chan struct{}, error) {
	wait, begun, err := f.begin(k)
	if !begun {
		return wait, err
	}
	f.running.Go(func() {
		select {
		case f.slots <- struct{}{}:
			ctx, cancel := context.WithTimeout(f.ctx, fillTimeout)
			defer cancel()
			f.end(k, fill(ctx))
			<-f.slots
		case <-f.ctx.Done():
			f.end(k, errStopping)
		}
	})
	return wait, nil
}

// begin is start for a caller that runs the fill itself. If begun, it must do so, and call end.
func (f *fills[K]) begin(k K) (wait <-chan struct{}, begun bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if wait, err := f.statusLocked(k); wait != nil || err != nil {
		return wait, false, err
	}
	f.mu.waiting[k] = make(chan struct{})
	return f.mu.waiting[k], true, nil
}

// status returns what start does, if that would begin nothing. Otherwise both results are nil.
func (f *fills[K]) status(k K) (wait <-chan struct{}, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.statusLocked(k)
}

func (f *fills[K]) statusLocked(k K) (wait <-chan struct{}, err error) {
	if done := f.mu.waiting[k]; done != nil {
		return done, nil
	}
	if err := f.failedLocked(k); err != nil {
		return nil, err
	}

	// A fill may have ended since the caller looked for the key. The caller looks again at once.
	if f.stored != nil && f.stored(k) {
		return noWait, nil
	}
	return nil, nil
}

func (f *fills[K]) failedLocked(k K) error {
	bad, ok := f.mu.failed[k]
	if ok && !time.Now().Before(bad.until) {
		delete(f.mu.failed, k)
		return nil
	}
	return bad.err
}

// end wakes those who wait for k.
func (f *fills[K]) end(k K, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	wait := f.mu.waiting[k]
	delete(f.mu.waiting, k)
	if err != nil {
		// A failure that is forgotten too early costs one more attempt, so all of them
		// may go at once.
		if len(f.mu.failed) >= maxFailures {
			clear(f.mu.failed)
		}
		f.mu.failed[k] = failure{err, time.Now().Add(failurePause)}
	}
	close(wait)
}
