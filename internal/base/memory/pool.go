package memory

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A Pool is a semaphore of bytes that serves waiters in order. It takes no lock while nobody waits,
// and grants more than its limit to a sole holder, so that every size succeeds. A nil Pool has no
// limit. It is safe for concurrent use.
type Pool struct {
	limit   int64
	used    atomic.Int64
	waiting atomic.Int64 // the length of the queue
	waited  atomic.Int64 // nanoseconds, of all waits that have ended

	mu struct {
		sync.Mutex
		queue list.List // of waiter
	}
}

type waiter struct {
	bytes   int64
	granted chan struct{}
}

// NewPool returns a pool of limit bytes.
func NewPool(limit int64) *Pool { return &Pool{limit: limit} }

// Acquire waits for n bytes. After an error, which is that of ctx, the caller holds nothing.
func (p *Pool) Acquire(ctx context.Context, n int64) error {
	if p == nil || n == 0 || !p.Contended() && p.take(n) {
		return nil
	}
	began := time.Now()
	defer func() { p.waited.Add(int64(time.Since(began))) }()

	w := waiter{n, make(chan struct{})}
	p.mu.Lock()
	place := p.mu.queue.PushBack(w)
	p.waiting.Add(1)
	p.grantLocked() // a Release may just have seen no waiter
	p.mu.Unlock()

	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	default:
		p.mu.queue.Remove(place)
		p.waiting.Add(-1)
		p.grantLocked()
		return ctx.Err()
	}
}

// Charge counts n bytes that are in use already, also beyond the limit.
func (p *Pool) Charge(n int64) {
	if p != nil {
		p.used.Add(n)
	}
}

// Release gives back n bytes of Acquire or Charge.
func (p *Pool) Release(n int64) {
	if p == nil || n == 0 {
		return
	}
	p.used.Add(-n)
	if p.Contended() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.grantLocked()
	}
}

// Contended returns true if somebody waits.
func (p *Pool) Contended() bool { return p != nil && p.waiting.Load() > 0 }

// Waiters returns how many wait. p is not nil.
func (p *Pool) Waiters() int64 { return p.waiting.Load() }

// Limit returns the size of the pool in bytes. p is not nil.
func (p *Pool) Limit() int64 { return p.limit }

// Used returns how many bytes are held. p is not nil.
func (p *Pool) Used() int64 { return p.used.Load() }

// Free returns how many bytes are left, negative beyond the limit.
func (p *Pool) Free() int64 {
	if p == nil {
		return unlimited
	}
	return p.limit - p.used.Load()
}

func (p *Pool) take(n int64) bool {
	for {
		used := p.used.Load()
		if used > 0 && n > p.limit-used {
			return false
		}
		if p.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

func (p *Pool) grantLocked() {
	for first := p.mu.queue.Front(); first != nil; first = p.mu.queue.Front() {
		w := first.Value.(waiter)
		if !p.take(w.bytes) {
			return
		}
		p.mu.queue.Remove(first)
		p.waiting.Add(-1)
		close(w.granted)
	}
}
