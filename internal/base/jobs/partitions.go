package jobs

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Partitions knows for which partitions a job's work is under way, and for which it has failed.
// Those back off, until their leader epoch ends. It is safe for concurrent use.
type Partitions[K comparable] struct {
	interval time.Duration
	name     func(K) string

	mu struct {
		sync.Mutex
		attempts map[K]attempt // no entry: nothing is under way, and nothing has failed
	}
}

type attempt struct {
	epoch    int32
	running  bool
	failures int       // consecutive ones
	err      error     // of the last one
	next     time.Time // the earliest time of the next attempt
}

// NewPartitions returns the Partitions of a job that runs at this interval. name names a partition
// in errors.
func NewPartitions[K comparable](interval time.Duration, name func(K) string) *Partitions[K] {
	p := &Partitions[K]{interval: interval, name: name}
	p.mu.attempts = map[K]attempt{}
	return p
}

// Running reports whether work on a partition is under way, or waits for a slot.
func (p *Partitions[K]) Running(key K) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.attempts[key].running
}

// Failing returns the number of partitions whose last attempt has failed.
func (p *Partitions[K]) Failing() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.mu.attempts {
		if a.err != nil {
			n++
		}
	}
	return n
}

// RetainOnly forgets the failures of partitions that are neither wanted nor running. wanted is
// called under a mutex.
func (p *Partitions[K]) RetainOnly(wanted func(K) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.mu.attempts, func(key K, a attempt) bool { return !a.running && !wanted(key) })
}

// EndBackoff has the next round leave out no partition for its failures, which still count.
func (p *Partitions[K]) EndBackoff() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, a := range p.mu.attempts {
		a.next = time.Time{}
		p.mu.attempts[key] = a
	}
}

// begin reports whether an attempt may begin, which end has to follow. If not, it returns the error
// of the last one.
func (p *Partitions[K]) begin(key K, epoch int32) (ok bool, last error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.mu.attempts[key]
	if !a.running && a.epoch != epoch {
		a = attempt{epoch: epoch}
	}
	if a.running || time.Now().Before(a.next) {
		return false, a.err
	}
	a.running = true
	p.mu.attempts[key] = a
	return true, nil
}

func (p *Partitions[K]) end(key K, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.mu.attempts, key)
		return
	}
	a := p.mu.attempts[key]
	p.mu.attempts[key] = attempt{epoch: a.epoch, failures: a.failures + 1, err: err,
		next: time.Now().Add(backoff(a.failures+1, p.interval))}
}

// A Limit bounds how many partitions are worked on at a time, over all rounds that use it.
type Limit struct {
	slots   chan struct{}
	waiting atomic.Int32
}

// NewLimit returns a Limit with n slots.
func NewLimit(n int) *Limit { return &Limit{slots: make(chan struct{}, n)} }

// Saturated reports whether a partition waits for a slot.
func (l *Limit) Saturated() bool { return l.waiting.Load() > 0 }

// acquire takes a slot. It returns false if ctx ends first.
func (l *Limit) acquire(ctx context.Context) bool {
	select {
	case l.slots <- struct{}{}:
		return true
	default:
	}

	l.waiting.Add(1)
	defer l.waiting.Add(-1)
	select {
	case l.slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// A Round is the work of one run on its partitions. It belongs to the goroutine of that run.
type Round[K comparable] struct {
	partitions *Partitions[K]
	running    sync.WaitGroup
	concurrent bool // Go was called

	mu struct {
		sync.Mutex
		failed  map[K]bool
		example error
	}
}

// Round begins a round. Its Wait has to follow.
func (p *Partitions[K]) Round() *Round[K] {
	r := &Round[K]{partitions: p}
	r.mu.failed = map[K]bool{}
	return r
}

// Do calls work, unless the partition is running or backs off, or ctx has ended.
func (r *Round[K]) Do(ctx context.Context, key K, epoch int32, work func() error) {
	if r.begin(ctx, key, epoch) {
		r.end(key, work())
	}
}

// Go is Do in another goroutine. It returns when that has a slot of limit.
func (r *Round[K]) Go(ctx context.Context, limit *Limit, key K, epoch int32, work func() error) {
	if !r.begin(ctx, key, epoch) {
		return
	}
	if !limit.acquire(ctx) {
		r.partitions.end(key, nil) // a broker that stops has not failed
		return
	}
	r.concurrent = true
	r.running.Go(func() {
		defer func() { <-limit.slots }()
		r.end(key, work())
	})
}

// Wait returns when the round's work has finished. Its error tells of the partitions that have
// failed, or that were left out after a failure.
//
// If Go has begun work, the Runner from which ctx comes goes on to the next run without waiting: a
// slow partition holds up nothing but its slot. So what follows Wait may overlap with later runs.
func (r *Round[K]) Wait(ctx context.Context) error {
	if release, ok := ctx.Value(releaseKey{}).(func()); ok && r.concurrent {
		release()
	}
	r.running.Wait()

	if n := len(r.mu.failed); n > 1 {
		return fmt.Errorf("%d partitions, for example %w", n, r.mu.example)
	}
	return r.mu.example
}

func (r *Round[K]) begin(ctx context.Context, key K, epoch int32) bool {
	if ctx.Err() != nil {
		return false
	}
	ok, last := r.partitions.begin(key, epoch)
	r.note(key, last)
	return ok
}

func (r *Round[K]) end(key K, err error) {
	r.partitions.end(key, err)
	r.note(key, err)
}

func (r *Round[K]) note(key K, err error) {
	if err == nil {
		return
	}
	err = fmt.Errorf("%s: %w", r.partitions.name(key), err)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.failed[key] = true
	r.mu.example = err
}
