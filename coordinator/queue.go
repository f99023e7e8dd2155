package coordinator

import (
	"sync"
	"sync/atomic"
)

// maxQueued bounds the bytes of the writes that wait for Postgres, of all shards of a Shell
// together.
const maxQueued = 64 << 20

// A Write is one change of Postgres that a machine has decided.
type Write interface {
	// Size returns about how many bytes of memory the write keeps until it is done. The result is
	// always the same.
	Size() int

	// Perform writes, tells the waiting requests how that went, and returns when the next write of
	// the shard may begin. It can take along writes that wait right behind it: see TakeNext.
	Perform(queue *Queue)
}

// A Queue does the writes of one Shard, one at a time and in order. Its goroutine lives only while
// there is something to write. Its methods are for a Write that is being performed.
type Queue struct {
	total *atomic.Int64     // bytes of all queues
	start func(work func()) // runs the goroutine
	idle  sync.WaitGroup    // until the goroutine has ended

	mu struct {
		sync.Mutex
		waiting []sizedWrite
		running bool  // there is a goroutine, or its last write has panicked
		ended   bool  // nothing more is written
		held    int64 // bytes of the writes that are being performed
	}
}

// sizedWrite is a Write with its Size.
type sizedWrite struct {
	Write
	size int64
}

// TakeNext takes the next write out of the queue if it is a W that fits. It returns false if it is
// none, or if nothing waits. The caller has to perform the write that it takes, and tell how it
// went.
func TakeNext[W Write](q *Queue, fits func(next W) bool) (W, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.mu.waiting) > 0 {
		next, ok := q.mu.waiting[0].Write.(W)
		if ok && fits(next) {
			q.popLocked()
			return next, true
		}
	}

	var none W
	return none, false
}

// HasOther returns true if a write waits in the queue that is no W.
func HasOther[W Write](q *Queue) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range q.mu.waiting {
		if _, ok := w.Write.(W); !ok {
			return true
		}
	}
	return false
}

// Release gives back the memory of a write that is done although Perform has not returned yet. It
// is called at most once for each write.
func (q *Queue) Release(w Write) {
	size := int64(w.Size())
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.held -= size
	q.total.Add(-size)
}

// add puts a write at the end. It returns false if there is no room. A queue that has ended drops
// the write, as nobody waits for it any more.
func (q *Queue) add(w Write) bool {
	size := int64(w.Size())
	if q.total.Add(size) > maxQueued {
		q.total.Add(-size)
		return false
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.ended {
		q.total.Add(-size)
		return true
	}

	q.mu.waiting = append(q.mu.waiting, sizedWrite{w, size})

	// After a panic running stays true: nothing more is written until the shard is loaded again.
	if !q.mu.running {
		q.mu.running = true
		q.idle.Add(1)
		q.start(q.drain)
	}
	return true
}

// drain does what waits, and ends when nothing is left. After a panic it does no more, and running
// stays true: what the machines have decided since may be wrong, and the shard is loaded again.
func (q *Queue) drain() {
	defer q.idle.Done()
	defer q.releaseHeld()
	for {
		w, ok := q.first()
		if !ok {
			return
		}
		w.Perform(q)
		q.releaseHeld()
	}
}

func (q *Queue) first() (Write, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.mu.waiting) == 0 {
		q.mu.waiting = nil
		q.mu.running = false
		return nil, false
	}
	return q.popLocked(), true
}

func (q *Queue) popLocked() Write {
	w := q.mu.waiting[0]

	// The array behind the slice may outlive the write, and must not keep its memory.
	q.mu.waiting[0] = sizedWrite{}
	q.mu.waiting = q.mu.waiting[1:]
	q.mu.held += w.size
	return w.Write
}

func (q *Queue) releaseHeld() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.total.Add(-q.mu.held)
	q.mu.held = 0
}

// end drops what waits. The write that is under way goes on.
func (q *Queue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.ended = true
	for _, w := range q.mu.waiting {
		q.total.Add(-w.size)
	}
	q.mu.waiting = nil
}
