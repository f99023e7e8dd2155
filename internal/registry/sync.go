package registry

import (
	"context"
	"sync"
	"time"
)

const (
	// catchUpTimeout bounds one catch-up. A read that finds nothing waits that long.
	catchUpTimeout = 2 * time.Second
	// Other reads stop waiting for a catch-up at this age, or at the second if the one before it failed.
	healthyWait, outageWait = time.Second, 50 * time.Millisecond
	// idLease is how long after the start of a successful catch-up a known id is served without another. Only a
	// permanent deletion changes that answer, and it waits as long before it is acknowledged.
	idLease = 20 * time.Millisecond
)

// A syncer lets concurrent reads share catch-ups, of which one runs at a time.
type syncer struct {
	catchUp func(context.Context) error

	mu        sync.Mutex
	running   *round
	failing   bool      // the last round failed
	started   uint64    // rounds so far
	succeeded uint64    // the number of the last successful round
	leaseEnd  time.Time // of that round
}

type round struct {
	staleAt time.Time // when reads go on without it
	done    chan struct{}
	err     error
}

// sync reports whether the state has every change that was stored before the call. With full, it waits for the
// outcome of a catch-up that seems to hang.
func (s *syncer) sync(ctx context.Context, full bool) bool {
	s.mu.Lock()
	needed := s.started + 1 // a running round may have queried already
	s.mu.Unlock()
	for r := s.join(needed); r != nil; r = s.join(needed) {
		wait := time.Until(r.staleAt)
		if full {
			wait = catchUpTimeout
		}
		select {
		case <-r.done:
			if r.err != nil {
				return false
			}
		case <-time.After(wait):
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// join returns the round to wait for, or nil if the needed one has succeeded.
func (s *syncer) join(needed uint64) *round {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.succeeded >= needed {
		return nil
	}
	if s.running == nil {
		wait := healthyWait
		if s.failing {
			wait = outageWait
		}
		s.started++
		s.running = &round{staleAt: time.Now().Add(wait), done: make(chan struct{})}
		go s.run(s.running)
	}
	return s.running
}

func (s *syncer) run(r *round) {
	start := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), catchUpTimeout) // no single request owns it
	defer cancel()
	r.err = s.catchUp(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failing = r.err != nil; !s.failing {
		s.succeeded, s.leaseEnd = s.started, start.Add(idLease)
	}
	s.running = nil
	close(r.done)
}

func (s *syncer) leased() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.leaseEnd)
}
