package group

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
)

// A breaker is a circuit breaker for writes to Postgres. It trips when writes have failed or hung
// for timeout without a response to any of them. Then it cancels the calls under way, and refuses
// new ones until a probe succeeds.
//
// A connection's responses leave in order, so heartbeats wait for the commits before them. With
// only a timeout per request, the waits of pipelined commits would add up to more than a session.
//
// Its methods are safe for concurrent use.
type breaker struct {
	timeout time.Duration

	mu struct {
		sync.Mutex
		writes int             // under way
		since  time.Time       // when the wait for a response began; zero: nothing waits or has failed
		timer  *time.Timer     // calls expire, timeout after since
		ctx    context.Context // ends when the breaker trips
		trip   context.CancelFunc
	}
}

// trippedError is the result of a call that a breaker has refused or cancelled.
type trippedError struct{}

func (trippedError) Error() string     { return "metadata database unavailable" }
func (trippedError) Unavailable() bool { return true }
func (trippedError) Unwrap() error     { return kerr.CoordinatorNotAvailable }

func newBreaker(timeout time.Duration) *breaker {
	b := &breaker{timeout: timeout}
	b.mu.ctx, b.mu.trip = context.WithCancel(context.Background())
	b.mu.timer = time.AfterFunc(timeout, b.expire)
	b.mu.timer.Stop()
	return b
}

// write runs call until the breaker trips, and records its result.
func (b *breaker) write(ctx context.Context, call func(context.Context) error) error {
	return b.read(ctx, func(ctx context.Context) error { return b.probe(ctx, call) })
}

// read runs call until the breaker trips. Its result does not count: a Postgres that is read-only,
// or lacks its synchronous standby, still serves reads.
func (b *breaker) read(ctx context.Context, call func(context.Context) error) error {
	untripped := b.context()
	if untripped.Err() != nil {
		return trippedError{}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(untripped, cancel)()

	err := call(ctx)
	if err != nil && untripped.Err() != nil {
		return trippedError{}
	}
	return err
}

// probe runs a write even if the breaker has tripped. A response resets the breaker.
func (b *breaker) probe(ctx context.Context, call func(context.Context) error) (err error) {
	b.begin()
	defer func() { b.end(!coordinator.Unavailable(err) && !errors.Is(err, context.Canceled)) }()
	return call(ctx)
}

func (b *breaker) begin() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.writes++
	if b.mu.since.IsZero() {
		b.restartLocked()
	}
}

func (b *breaker) end(responded bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.writes--
	if !responded {
		return
	}
	if b.mu.ctx.Err() != nil {
		b.mu.ctx, b.mu.trip = context.WithCancel(context.Background())
	}
	b.restartLocked()
}

// restartLocked gives the writes under way, if there are any, the whole timeout.
func (b *breaker) restartLocked() {
	if b.mu.writes == 0 {
		b.mu.since = time.Time{}
		b.mu.timer.Stop()
		return
	}
	b.mu.since = time.Now()
	b.mu.timer.Reset(b.timeout)
}

// expire trips the breaker, unless a response came while the timer fired.
func (b *breaker) expire() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.since.IsZero() && time.Since(b.mu.since) >= b.timeout {
		b.mu.trip()
	}
}

// context returns a context that ends when the breaker trips, or has ended if it is tripped.
func (b *breaker) context() context.Context {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.ctx
}

// waited returns how long writes have been without a response; 0 if none waits or has failed.
func (b *breaker) waited() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.since.IsZero() {
		return 0
	}
	return time.Since(b.mu.since)
}
