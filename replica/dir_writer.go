package replica

import (
	"context"
	"sync"

	"varve/metadata"
)

// dirBatch is how many directories one transaction records.
const dirBatch = 1000

// dirWriter records in Postgres in which directories this broker keeps its replicas. One
// transaction is for all that are waiting, since a new topic has many partitions.
type dirWriter struct {
	m    *Manager
	wake chan struct{} // capacity 1
	mu   struct {
		sync.Mutex
		queue []dirRequest
	}
}

type dirRequest struct {
	assignment metadata.DirAssignment
	done       chan error // capacity 1
}

// assign records where a replica is kept, and returns when Postgres has that.
func (w *dirWriter) assign(a metadata.DirAssignment) error {
	r := dirRequest{a, make(chan error, 1)}
	w.mu.Lock()
	w.mu.queue = append(w.mu.queue, r)
	w.mu.Unlock()

	select {
	case w.wake <- struct{}{}:
	default:
	}

	select {
	case err := <-r.done:
		return err
	case <-w.m.ctx.Done():
		return context.Cause(w.m.ctx)
	}
}

func (w *dirWriter) nextBatch() []dirRequest {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := min(len(w.mu.queue), dirBatch)
	batch := w.mu.queue[:n:n]
	w.mu.queue = w.mu.queue[n:]
	return batch
}

func (w *dirWriter) run() {
	for {
		select {
		case <-w.m.ctx.Done():
			return
		case <-w.wake:
		}

		for batch := w.nextBatch(); len(batch) > 0; batch = w.nextBatch() {
			w.write(batch)
		}
	}
}

func (w *dirWriter) write(batch []dirRequest) {
	assignments := make([]metadata.DirAssignment, len(batch))
	for i, r := range batch {
		assignments[i] = r.assignment
	}

	errs, err := w.m.store.AssignDirs(w.m.ctx, w.m.cfg.Self, w.m.shownEpoch(), assignments)
	for i, r := range batch {
		if err != nil {
			r.done <- err
			continue
		}
		r.done <- errs[i]
	}
}
