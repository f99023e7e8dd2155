// Package batcher joins concurrent calls, so that many partitions share one transaction.
package batcher

import (
	"context"
	"sync"
	"time"

	"varve/internal/base/wait"
)

const (
	maxSize = 1000 // requests in one batch
	// These are for pause.
	pausePerRequest      = 10 * time.Millisecond
	firstPause, maxPause = 40 * time.Millisecond, time.Second
)

// pause returns how long the next batch waits after one of size requests. Batches have followed each other for elapsed.
// A single request hardly waits. A flood takes few batches however slowly it arrives, and ends at most a quarter later.
func pause(size int, elapsed time.Duration) time.Duration {
	if size == maxSize {
		return 0
	}
	return min(time.Duration(size)*pausePerRequest, max(firstPause, elapsed/4), maxPause)
}

// A RunFunc carries out a batch. Result i belongs to request i; an error is that of all.
type RunFunc[Request, Result any] func(context.Context, []Request) ([]Result, error)

// A Queue runs one batch at a time. It has a goroutine only while requests arrive. It is safe for concurrent use.
type Queue[Request, Result any] struct {
	run RunFunc[Request, Result]
	ctx context.Context

	mu struct {
		sync.Mutex
		waiting   []*call[Request, Result]
		isRunning bool
	}
}

type call[Request, Result any] struct {
	request Request
	done    chan struct{}
	result  Result // set before done is closed, as is err
	err     error
}

// NewQueue returns a Queue whose batches run with ctx.
func NewQueue[Request, Result any](ctx context.Context, run RunFunc[Request, Result]) *Queue[Request, Result] {
	return &Queue[Request, Result]{run: run, ctx: ctx}
}

// Do adds a request to the next batch, and waits for its result. If ctx ends first, the request may still be run.
func (q *Queue[Request, Result]) Do(ctx context.Context, request Request) (result Result, _ error) {
	c := &call[Request, Result]{request: request, done: make(chan struct{})}
	q.add(c)

	select {
	case <-c.done:
		return c.result, c.err
	case <-ctx.Done():
		return result, context.Cause(ctx)
	}
}

func (q *Queue[Request, Result]) add(c *call[Request, Result]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.waiting = append(q.mu.waiting, c)
	if !q.mu.isRunning {
		q.mu.isRunning = true
		go q.drain()
	}
}

// next returns the next batch. If that is empty, drain has to end.
func (q *Queue[Request, Result]) next() []*call[Request, Result] {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.mu.waiting), maxSize)
	calls := q.mu.waiting[:n:n]
	q.mu.waiting = q.mu.waiting[n:]
	q.mu.isRunning = n > 0
	return calls
}

func (q *Queue[Request, Result]) drain() {
	began := time.Now()
	for calls := q.next(); len(calls) > 0; calls = q.next() {
		q.runBatch(calls)
		wait.Sleep(q.ctx, pause(len(calls), time.Since(began)))
	}
}

func (q *Queue[Request, Result]) runBatch(calls []*call[Request, Result]) {
	requests := make([]Request, len(calls))
	for i, c := range calls {
		requests[i] = c.request
	}

	results, err := q.run(q.ctx, requests)
	for i, c := range calls {
		c.err = err
		if err == nil {
			c.result = results[i]
		}
		close(c.done)
	}
}
