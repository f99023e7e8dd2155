package bucket

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"varve/internal/bucket/objstore"
)

// Config says how a Handle connects.
type Config struct {
	// Open returns the driver. Requests call it, possibly concurrently, until it and Verify have succeeded once.
	Open func(context.Context) (objstore.Bucket, error)
	// Verify gets a temporary Handle of the driver, before any request uses that. Calls do not overlap. May be nil.
	Verify func(context.Context, *Handle) error

	// Source is the bucket from which a clone reads the missing objects whose keys InSource accepts. It is never
	// listed or written. Both are nil for other clusters.
	Source   *Handle
	InSource func(key string) bool
}

// A Handle is a bucket. It connects at its first request; until that succeeds, requests fail with
// objstore.ErrUnavailable. It is safe for concurrent use, and handles derived from it share its connection.
type Handle struct {
	cfg       Config
	driver    *atomic.Pointer[objstore.Bucket] // holds nil until connected
	verifying *semaphore.Weighted              // held during Config.Verify
	metrics   *metrics                         // may be nil
	readOnly  bool
	owner     objstore.Owner
	ownership *objstore.Ownership

	refusedClasses *sync.Map // see PutInAnyClass
}

// New returns a Handle that is not connected yet.
func New(cfg Config) *Handle {
	if cfg.Source != nil {
		cfg.Source = cfg.Source.ReadOnly()
	}
	h := &Handle{cfg: cfg, driver: new(atomic.Pointer[objstore.Bucket]), verifying: semaphore.NewWeighted(1),
		refusedClasses: new(sync.Map)}
	h.ownership = objstore.NewOwnership(h, objstore.Owner{}, nil)
	return h
}

// Of returns b if it is a Handle, and otherwise a Handle of the driver b. That of nil, for a cluster without a
// bucket, has no versions and must get no requests for objects.
func Of(b objstore.Bucket) *Handle {
	if h, ok := b.(*Handle); ok {
		return h
	}
	return connected(Config{}, b)
}

func connected(cfg Config, driver objstore.Bucket) *Handle {
	h := New(cfg)
	h.driver.Store(&driver)
	return h
}

// Connect opens the bucket and its source, unless they are open. It returns the errors of Config's functions as is.
func (h *Handle) Connect(ctx context.Context) error {
	if h.driver.Load() != nil {
		return nil
	}
	if h.cfg.Source != nil {
		if err := h.cfg.Source.Connect(ctx); err != nil {
			return err
		}
	}
	driver, err := h.cfg.Open(ctx)
	if err == nil {
		err = h.verifying.Acquire(ctx, 1)
	}
	if err != nil {
		return err
	}
	defer h.verifying.Release(1)
	if h.cfg.Verify != nil && h.driver.Load() == nil {
		err = h.cfg.Verify(ctx, connected(h.cfg, driver))
	}
	if err == nil {
		h.driver.CompareAndSwap(nil, &driver)
	}
	return err
}

// IsConnected reports whether Connect has succeeded.
func (h *Handle) IsConnected() bool { return h.driver.Load() != nil }

// Switch replaces the driver. Writes that are under way are repeated with the new one.
func (h *Handle) Switch(driver objstore.Bucket) { h.driver.Store(&driver) }

// Connection returns a comparable value that changes with each Switch, and when h connects.
func (h *Handle) Connection() any { return h.driver.Load() }

// change calls do with the driver, until that has stayed the same during a call.
func (h *Handle) change(ctx context.Context, op, key string, do func(objstore.Bucket) error) error {
	_, err := h.forWrite(ctx, op, key)
	for used := new(objstore.Bucket); err == nil && used != h.driver.Load(); {
		used = h.driver.Load()
		err = do(*used)
	}
	return err
}

// Source returns the read-only source of a clone, or nil.
func (h *Handle) Source() *Handle { return h.cfg.Source }

// ReadOnly returns a Handle that refuses writes and deletions, whatever the credentials allow.
func (h *Handle) ReadOnly() *Handle {
	derived := *h
	derived.readOnly = true
	return &derived
}

// OwnedBy returns a Handle whose Ownership checks for owner, and logs changes. That is h if it does so already.
func (h *Handle) OwnedBy(owner objstore.Owner, log *slog.Logger) *Handle {
	if h.owner == owner {
		return h
	}
	derived := *h
	derived.owner, derived.ownership = owner, objstore.NewOwnership(h, owner, log)
	return &derived
}

// Ownership tracks whether the bucket still belongs to the owner given to OwnedBy. Without one, its checks pass.
func (h *Handle) Ownership() *objstore.Ownership { return h.ownership }

// forRead returns the driver. op and key are for the error.
func (h *Handle) forRead(ctx context.Context, op, key string) (objstore.Bucket, error) {
	if err := h.Connect(ctx); err != nil {
		return nil, &objstore.ObjectError{Op: op, Key: key, Err: connectError{err}}
	}
	return *h.driver.Load(), nil
}

var errReadOnly = errors.New("the bucket is open for reading only")

// forWrite is forRead for a request that changes the bucket.
func (h *Handle) forWrite(ctx context.Context, op, key string) (objstore.Bucket, error) {
	if h.readOnly {
		return nil, &objstore.ObjectError{Op: op, Key: key, Err: errReadOnly}
	}
	return h.forRead(ctx, op, key)
}

// A connectError says nothing about an object or a capability, whatever the store's response was.
type connectError struct{ error }

func (e connectError) Is(target error) bool {
	return target == objstore.ErrUnavailable ||
		target != objstore.ErrNotFound && target != objstore.ErrUnsupported && errors.Is(e.error, target)
}

func (e connectError) As(target any) bool { return errors.As(e.error, target) }
