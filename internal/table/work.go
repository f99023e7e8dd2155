package table

import (
	"context"
	"sync"

	"varve/metadata"
)

// Work tracks what a broker does with records for tables, so that an erasure can end it. The zero
// value is ready, and safe for concurrent use.
type Work struct {
	running sync.Map // of *task
}

type task struct {
	topic  metadata.TopicID
	cancel func()
	ended  chan struct{}
}

// Begin must precede the first read of a topic's records or of their locations. The caller works with the returned
// context, and calls done once, when memory and temporary files no longer have the records.
func (w *Work) Begin(ctx context.Context, topic metadata.TopicID) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	t := &task{topic, cancel, make(chan struct{})}
	w.running.Store(t, nil)
	return ctx, func() {
		w.running.Delete(t)
		cancel()
		close(t.ended)
	}
}

// Cancel cancels the work on a topic that is under way, and waits for its end. It fails only if ctx ends.
func (w *Work) Cancel(ctx context.Context, topic metadata.TopicID) error {
	var canceled []*task
	for key := range w.running.Range {
		if t, _ := key.(*task); t.topic == topic {
			t.cancel()
			canceled = append(canceled, t)
		}
	}
	for _, t := range canceled {
		select {
		case <-t.ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
