package replay

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/wait"
	"varve/internal/bucket/objstore"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

const (
	maxRequests      = 32 // under way at a time
	maxAttempts      = 6  // beside the retries of the driver, which do not cover a body that breaks off
	progressInterval = 2 * time.Second
)

// each calls f for all items, limit at a time, and reports the progress. It stops at the first error.
func each[T any](ctx context.Context, cfg Config, step string, limit int, items []T,
	f func(context.Context, T) error) error {
	var mu sync.Mutex
	done, reported := 0, time.Now()
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(limit)
	for _, item := range items {
		workers.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			err := f(ctx, item)
			mu.Lock()
			defer mu.Unlock()
			if done++; cfg.Progress != nil && time.Since(reported) >= progressInterval {
				reported = time.Now()
				cfg.Progress(step, done, len(items))
			}
			return err
		})
	}
	return workers.Wait()
}

// retry calls f until it succeeds, fails for good, or has failed maxAttempts times.
func retry(ctx context.Context, f func() error) error {
	for attempt := 1; ; attempt++ {
		err := f()
		_, evicted := errors.AsType[*objstore.OwnerError](err)
		if err == nil || isLost(err) || evicted || errors.Is(err, tail.ErrNewerFormat) || attempt == maxAttempts ||
			!wait.Sleep(ctx, 25*time.Millisecond<<attempt) {
			return err
		}
	}
}

// isLost reports whether err says that an object is missing or damaged.
func isLost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, manifest.ErrNoState) || isDamage(err)
}

// isDamage reports whether err says that an object exists, and cannot be read as it is.
func isDamage(err error) bool {
	_, broken := errors.AsType[*segment.BundleError](err)
	return broken || objstore.IsArchived(err) || errors.Is(err, tail.ErrDamaged) ||
		errors.Is(err, segment.ErrDamaged) || errors.Is(err, objstore.ErrChecksum)
}
