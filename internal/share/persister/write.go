package persister

import (
	"context"
	"time"

	"varve/internal/base/wait"
	"varve/internal/share/sharestate"
)

type write struct {
	state    sharestate.State
	deadline time.Time
	done     func(error)
}

// Write stores the Progress of a State that Claim returned, and sets the Sequence itself. It does not
// block. The caller must not modify the ranges afterwards.
//
// done is called once, on another goroutine, and must not block. It gets nil when this state or a later one
// is committed, and sharestate.ErrFenced if the claim has ended. Any other error of the store comes after 5 s
// of retries, and the state may have been stored all the same.
func (p *Persister) Write(state sharestate.State, done func(error)) {
	if err := p.enqueue(write{state, time.Now().Add(timeout), done}); err != nil {
		go done(err)
		return
	}
	p.queued.Notify()
}

func (p *Persister) enqueue(w write) error {
	if err := w.state.Validate(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.stopped {
		return errStopped
	}

	// A claim also ends when it has used up its sequence numbers.
	held, ok := p.mu.held[w.state.Key]
	held.Sequence++
	if !ok || !held.SameClaim(w.state) {
		return sharestate.ErrFenced
	}
	w.state.Sequence = held.Sequence
	p.mu.held[held.Key] = held
	p.mu.writes = append(p.mu.writes, w)
	return nil
}

// sendWrites makes one attempt to store the last state of each row.
func (p *Persister) sendWrites(ctx context.Context, writes []write) {
	if len(writes) == 0 {
		return
	}
	if ctx.Err() != nil {
		for _, w := range writes {
			w.done(errStopped)
		}
		return
	}

	var states []sharestate.State
	index := make(map[sharestate.Key]int, len(writes))
	for _, w := range writes {
		if i, ok := index[w.state.Key]; ok {
			states[i] = w.state
		} else {
			index[w.state.Key], states = len(states), append(states, w.state)
		}
	}

	attempt, cancel := context.WithDeadline(ctx, writes[0].deadline)
	defer cancel()
	written, err := p.store.WriteShareStates(attempt, states)
	p.unreachable.Store(err != nil)
	if err != nil {
		p.retry(ctx, writes, err)
		return
	}
	for _, w := range writes {
		if written[w.state.Key] && states[index[w.state.Key]].SameClaim(w.state) {
			w.done(nil)
		} else {
			w.done(sharestate.ErrFenced)
		}
	}
}

// retry fails the writes whose time is over with err, and queues the others again.
func (p *Persister) retry(ctx context.Context, writes []write, err error) {
	for len(writes) > 0 && time.Until(writes[0].deadline) <= retryPause {
		writes[0].done(err)
		writes = writes[1:]
	}
	wait.Sleep(ctx, retryPause)
	p.mu.Lock()
	p.mu.writes = append(writes, p.mu.writes...)
	p.mu.Unlock()
	p.queued.Notify()
}
