package tiermove

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"varve/internal/base/wait"
	"varve/internal/bucket/location"
)

const (
	leaseTime    = 15 * time.Second
	pollInterval = 200 * time.Millisecond
)

var errOtherMove = errors.New("another `varve tier move` is running: wait for it, or stop it")

// withLease runs do as the only mover. Its context ends before the lease does.
func (m *Move) withLease(ctx context.Context, do func(context.Context) error) error {
	err := m.lease(ctx, nil, &m.checkpoint)
	if errors.Is(err, errOtherMove) {
		m.Say("waiting for the lease of an earlier run to end")
	}
	for n := leaseTime / pollInterval; n >= 0 && errors.Is(err, errOtherMove) && wait.Sleep(ctx, pollInterval); n-- {
		err = m.lease(ctx, nil, &m.checkpoint)
	}
	if err != nil {
		return err
	}
	if r, err := m.Store.BucketLocation(ctx); err != nil || r.Version != m.record.Version {
		return cmp.Or(err, location.ErrChanged)
	}

	leased, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for wait.Sleep(leased, leaseTime/5) {
			if err := m.lease(leased, nil, new(location.Checkpoint)); err != nil {
				cancel(err)
			}
		}
	})
	if err = do(leased); err != nil {
		err = cmp.Or(context.Cause(leased), err)
	}
	cancel(nil)
	renewing.Wait()

	// A store may still complete the requests of a batch that has failed.
	if len(m.checkpoint.Copying) == 0 {
		_, _ = m.Store.LeaseMove(context.WithoutCancel(ctx), m.id, 0, nil) // otherwise it expires
	}
	return err
}

func (m *Move) lease(ctx context.Context, next, into *location.Checkpoint) error {
	ctx, cancel := context.WithTimeout(ctx, leaseTime/3)
	defer cancel()
	current, err := m.Store.LeaseMove(ctx, m.id, leaseTime, next)
	if err != nil || current == nil {
		return cmp.Or(err, errOtherMove)
	}
	*into = *current
	return nil
}

func (m *Move) save(ctx context.Context, c location.Checkpoint) error {
	return m.lease(ctx, &c, &m.checkpoint)
}
