package objstore

import (
	"context"
	"errors"
	"io"
	"time"
)

const (
	hedgeDelay = 150 * time.Millisecond // without a response, before a GET is sent again
	maxGets    = 3                      // for one range
)

// Hedging is a Bucket that sends a GET again if it fails or is late, and takes the first response. It is for few
// requests that clients wait for: under load, the further ones would make all slower.
type Hedging struct{ Bucket }

// Get returns the first body that the store begins to send.
func (b Hedging) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	body, err := b.first(ctx, key, offset, length)
	if err != nil {
		cancel()
		return nil, err
	}
	return cancelOnClose{body, cancel}, nil
}

// first is Get. ctx must end, which closes the other bodies.
func (b Hedging) first(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	bodies, failures := make(chan io.ReadCloser), make(chan error, maxGets)
	get := func() {
		body, err := b.Bucket.Get(ctx, key, offset, length)
		if err != nil {
			failures <- err
			return
		}
		select {
		case bodies <- body:
		case <-ctx.Done():
			_ = body.Close()
		}
	}

	for sent, failed := 0, 0; ; sent++ {
		if sent < maxGets {
			go get()
		}
		select {
		case body := <-bodies:
			return body, nil
		case err := <-failures:
			failed++
			if failed == maxGets || errors.Is(err, ErrNotFound) {
				return nil, err
			}
		case <-time.After(hedgeDelay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (c cancelOnClose) Close() error {
	defer c.cancel()
	return c.ReadCloser.Close()
}
