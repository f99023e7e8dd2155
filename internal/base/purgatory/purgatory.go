// Package purgatory parks requests until something they watch has changed enough, or their time is
// up (Kafka's DelayedOperationPurgatory). Waiting is a blocked goroutine, or a parked Operation; a
// touch wakes only those that watch the key.
package purgatory

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// Purgatory holds waiters by key. The zero value is ready. Its mutex is a leaf: no callback runs
// under it, but Operation.IsDue.
type Purgatory[K comparable] struct {
	mu struct {
		sync.Mutex
		waiters map[K]map[*waiter]int // with the index of the key in the waiter's keys
		count   int
		parking parking[K]
	}
}

// A waiter is one Await. Its channel holds one pending wake-up, so a touch during a check is not
// lost.
type waiter struct {
	wake    chan struct{}
	isNews  func(key int) bool // see AwaitNews; nil: every touch is
	touched map[int]bool       // keys since the last look, by index; belongs to Purgatory.mu
}

// Await returns true as soon as check does. check runs at once, and again after every Touch of a
// key, on the caller's goroutine. It returns false when timeout has passed or ctx ended, after one
// last check.
func (p *Purgatory[K]) Await(ctx context.Context, timeout time.Duration, keys []K, check func() bool) bool {
	return p.AwaitPaced(ctx, timeout, 0, keys, check)
}

// AwaitPaced is Await for a check that is expensive. After a Touch it waits for pause before it
// checks again, so that one check serves several touches.
func (p *Purgatory[K]) AwaitPaced(ctx context.Context, timeout, pause time.Duration, keys []K, check func() bool) bool {
	return p.AwaitNews(ctx, timeout, pause, keys, nil, check)
}

// AwaitNews is AwaitPaced for a check that looks at many keys. After a Touch it runs only if isNews
// returns true for one of those that were touched, which are given by their index in keys. It is
// asked about a key once, however many touches there were.
func (p *Purgatory[K]) AwaitNews(ctx context.Context, timeout, pause time.Duration, keys []K, isNews func(key int) bool,
	check func() bool) bool {
	if check() {
		return true
	}
	if timeout <= 0 {
		return false
	}

	w := &waiter{wake: make(chan struct{}, 1), isNews: isNews}
	p.add(w, keys)
	defer p.remove(w, keys)
	timer := time.NewTimer(timeout)
	defer timer.Stop()

	// A change between the first check and the registration of w woke nobody. So the first round
	// checks again, too.
	for due := true; ; due = isNews == nil || slices.ContainsFunc(p.takeTouched(w), isNews) {
		if due && check() {
			return true
		}

		select {
		case <-w.wake:
		case <-timer.C:
			return check()
		case <-ctx.Done():
			return check()
		}

		if pause == 0 {
			continue
		}

		// Touches during the pause leave one wake-up, and one check serves them all.
		select {
		case <-time.After(pause):
		case <-timer.C:
			return check()
		case <-ctx.Done():
			return check()
		}
	}
}

// Watch has every Touch of key leave a signal in wake, which has room for one, until stop is called.
// Meanwhile it counts as a waiter.
func (p *Purgatory[K]) Watch(key K, wake chan struct{}) (stop func()) {
	w := &waiter{wake: wake}
	p.add(w, []K{key})
	return func() { p.remove(w, []K{key}) }
}

// Touch wakes the waiters of key. It never blocks.
func (p *Purgatory[K]) Touch(key K) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.touchParkedLocked(key)
	for w, index := range p.mu.waiters[key] {
		if w.isNews != nil {
			if w.touched == nil {
				w.touched = map[int]bool{}
			}
			w.touched[index] = true
		}

		// If w has a wake-up pending already, its next check serves this touch, too.
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// takeTouched returns what was touched since the last call, each key once.
func (p *Purgatory[K]) takeTouched(w *waiter) []int {
	p.mu.Lock()
	touched := w.touched
	w.touched = nil
	p.mu.Unlock()
	return slices.Collect(maps.Keys(touched))
}

// Len is the number of waiters and parked operations.
func (p *Purgatory[K]) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.count + p.mu.parking.count
}

func (p *Purgatory[K]) add(w *waiter, keys []K) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.waiters == nil {
		p.mu.waiters = map[K]map[*waiter]int{}
	}

	p.mu.count++
	for i, k := range keys {
		if p.mu.waiters[k] == nil {
			p.mu.waiters[k] = map[*waiter]int{}
		}
		p.mu.waiters[k][w] = i
	}
}

func (p *Purgatory[K]) remove(w *waiter, keys []K) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.mu.count--

	// A key that nobody waits for any more would otherwise keep an empty map.
	for _, k := range keys {
		if delete(p.mu.waiters[k], w); len(p.mu.waiters[k]) == 0 {
			delete(p.mu.waiters, k)
		}
	}
}
