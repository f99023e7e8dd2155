package server

import (
	"context"
	"sync"
	"time"
)

// prefetchTimeout is how long one client may wait for a block of ids that is not needed yet.
const prefetchTimeout = time.Second

// ProducerIDStore hands out blocks of producer ids [first, first+size) that nobody else gets.
type ProducerIDStore interface {
	ProducerIDBlock(ctx context.Context) (first, size int64, err error)
}

// producerIDs hands out producer ids from a block. A request that finds less than half of it left
// fetches the next one, so that the ids last for a while when the store does not answer.
type producerIDs struct {
	store ProducerIDStore
	fetch sync.Mutex // held by the request that asks the store; taken before mu
	mu    struct {
		sync.Mutex
		block, spare idBlock
	}
}

// idBlock is the ids [next, end) of what were size ids.
type idBlock struct{ next, end, size int64 }

func newProducerIDs(store ProducerIDStore) *producerIDs { return &producerIDs{store: store} }

// next returns a producer id that was never given out.
func (p *producerIDs) next(ctx context.Context) (int64, error) {
	for {
		id, ok, low := p.pop()
		if ok && low && p.fetch.TryLock() {
			// A failure shows when the block is empty.
			ctx, cancel := context.WithTimeout(ctx, prefetchTimeout)
			_ = p.refillLocked(ctx)
			cancel()
			p.fetch.Unlock()
		}
		if ok {
			return id, nil
		}

		// One request asks the store, and the others wait for the block that it gets.
		p.fetch.Lock()
		err := p.refillLocked(ctx)
		p.fetch.Unlock()
		if err != nil {
			return 0, err
		}
	}
}

// pop hands out an id of the blocks that are here. low says that there is no spare block, and less
// than half of this one is left.
func (p *producerIDs) pop() (id int64, ok, low bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	b := &p.mu.block
	if b.next == b.end {
		*b = p.mu.spare
		p.mu.spare = idBlock{}
	}
	if b.next == b.end {
		return 0, false, false
	}

	id = b.next
	b.next++
	return id, true, p.mu.spare.size == 0 && b.end-b.next < b.size/2
}

// dropBelow discards the blocks with ids below first.
func (p *producerIDs) dropBelow(first int64) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, b := range []*idBlock{&p.mu.block, &p.mu.spare} {
		if b.next < first {
			*b = idBlock{}
		}
	}
}

// refillLocked fetches the spare block, unless there is one. REQUIRES: fetch.
func (p *producerIDs) refillLocked(ctx context.Context) error {
	p.mu.Lock()
	full := p.mu.spare.size > 0
	p.mu.Unlock()
	if full {
		return nil
	}

	// The store may take long. mu is free meanwhile, so that others get ids of this block.
	first, size, err := p.store.ProducerIDBlock(ctx)
	if err != nil {
		return err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.spare = idBlock{next: first, end: first + size, size: size}
	return nil
}
