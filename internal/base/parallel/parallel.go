// Package parallel spreads work on the items of a slice over the cores, and returns the results in order.
package parallel

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"runtime/debug"
)

const (
	// batchBytes of items are worth a goroutine. Each item counts itemBytes more than its size.
	batchBytes = 64 << 10
	itemBytes  = 64
	// maxHeldBytes of results end a batch early, since a result may be far larger than its item.
	maxHeldBytes = 1 << 20
)

// cores bounds the goroutines of all calls together, and so the memory that their work takes.
var cores = make(chan struct{}, runtime.GOMAXPROCS(0))

// Work returns the result for an item, and how many bytes that holds. It must be safe for concurrent use.
type Work[In, Out any] func(ctx context.Context, item In) (result Out, heldBytes int)

// Map yields each item with its result, in order. size returns the bytes of an item.
//
// Work runs ahead of the loop by up to two batches a core, each with 1 MiB of results and one more. So it may be done
// for items that the loop does not reach. A loop that ends early cancels that work, and waits for it. The loop's own
// goroutine works when no core is free, and after ctx has ended. It also gets the panics of the others.
func Map[In, Out any](ctx context.Context, items []In, size func(In) int, work Work[In, Out]) iter.Seq2[In, Out] {
	return func(yield func(In, Out) bool) {
		ctx, cancel := context.WithCancel(ctx)
		batches := split[In, Out](items, size)
		defer func() {
			cancel()
			for _, b := range batches {
				b.wait()
			}
		}()

		next := 1 // the first batch that may be started. The loop would only wait for the one before
		for len(batches) > 0 {
			for next < min(len(batches), 2*cap(cores)) && batches[next].start(ctx, work) {
				next++
			}
			if !batches[0].each(ctx, work, yield) {
				return
			}
			batches[0] = nil // frees its results
			batches = batches[1:]
			next = max(next-1, 1)
		}
	}
}

// A batch is items that one goroutine works on.
type batch[In, Out any] struct {
	items []In
	done  chan struct{} // nil: it is not started

	// These may be read once done is closed.
	results  []Out // of the first items
	panicked error
}

func split[In, Out any](items []In, size func(In) int) (batches []*batch[In, Out]) {
	first, bytes := 0, 0
	for i, item := range items {
		bytes += itemBytes + size(item)
		if bytes >= batchBytes || i == len(items)-1 {
			batches = append(batches, &batch[In, Out]{items: items[first : i+1]})
			first, bytes = i+1, 0
		}
	}
	return batches
}

// start returns false if no core is free.
func (b *batch[In, Out]) start(ctx context.Context, work Work[In, Out]) bool {
	select {
	case cores <- struct{}{}:
	default:
		return false
	}
	b.done = make(chan struct{})
	go b.run(ctx, work)
	return true
}

func (b *batch[In, Out]) run(ctx context.Context, work Work[In, Out]) {
	defer func() {
		if cause := recover(); cause != nil {
			b.panicked = fmt.Errorf("%v\n%s", cause, debug.Stack())
		}
		<-cores
		close(b.done)
	}()

	b.results = make([]Out, 0, len(b.items))
	held := 0
	for _, item := range b.items {
		if held >= maxHeldBytes || ctx.Err() != nil {
			return
		}
		result, bytes := work(ctx, item)
		b.results = append(b.results, result)
		held += bytes
	}
}

func (b *batch[In, Out]) wait() {
	if b.done != nil {
		<-b.done
	}
}

// each yields the items, and does the work that is left. It returns false if the loop has ended.
func (b *batch[In, Out]) each(ctx context.Context, work Work[In, Out], yield func(In, Out) bool) bool {
	b.wait()
	if b.panicked != nil {
		panic(b.panicked)
	}
	for i, item := range b.items {
		var result Out
		if i < len(b.results) {
			result = b.results[i]
		} else {
			result, _ = work(ctx, item)
		}
		if !yield(item, result) {
			return false
		}
	}
	return true
}
