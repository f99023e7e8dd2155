package bucket

import (
	"context"
	"errors"
	"io"
	"regexp"
	"time"

	"varve/internal/bucket/cost"
	"varve/internal/bucket/objstore"
)

// Put implements objstore.Bucket.
func (h *Handle) Put(ctx context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	started := time.Now()
	err := h.change(ctx, "put", key, func(driver objstore.Bucket) error { return driver.Put(ctx, key, body, o) })
	h.metrics.observe(ctx, "put", started, err)
	h.metrics.charge(key, cost.Requests{Puts: objstore.PutRequests(h.Classes(), o)}, err)
	if err == nil && h.metrics != nil {
		h.metrics.bytes.WithLabelValues("put").Add(float64(o.Size))
	}
	return err
}

// PutInAnyClass is Put, without the storage class of o if the store refuses that. If the refusal names the class
// as its cause, the Handle does not try that class again, so that only one object is sent twice.
func (h *Handle) PutInAnyClass(ctx context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	class := o.StorageClass
	if _, refused := h.refusedClasses.Load(class); !refused {
		err := h.Put(ctx, key, body, o)
		if class == "" || !objstore.IsFinal(err) {
			return err
		}
		if blamesClass(err) {
			h.refusedClasses.Store(class, true)
		}
	}

	// Stores and policies refuse a class with all kinds of codes.
	o.StorageClass = ""
	return h.Put(ctx, key, body, o)
}

// blamesClass reports whether err is a refusal that names the storage class, or Azure's access tier, as its cause.
func blamesClass(err error) bool {
	refusal, ok := errors.AsType[*objstore.Refusal](err)
	return ok && classWords.MatchString(refusal.Code+" "+refusal.Message)
}

var classWords = regexp.MustCompile(`(?i)storage.?class|(access|blob).?tier`)

// Get implements objstore.Bucket.
func (h *Handle) Get(ctx context.Context, key string, offset, length int64) (body io.ReadCloser, err error) {
	started := time.Now()
	driver, err := h.forRead(ctx, "get", key)
	if err == nil {
		body, err = driver.Get(ctx, key, offset, length)
	}
	if h.isInSource(key, err) {
		body, err = h.cfg.Source.Get(ctx, key, offset, length)
	}
	h.metrics.observe(ctx, "get", started, err)
	return h.metrics.countBody(ctx, key, body, err)
}

// Stat implements objstore.Bucket.
func (h *Handle) Stat(ctx context.Context, key string) (info objstore.ObjectInfo, err error) {
	started := time.Now()
	driver, err := h.forRead(ctx, "stat", key)
	if err == nil {
		info, err = driver.Stat(ctx, key)
	}
	if h.isInSource(key, err) {
		info, err = h.cfg.Source.Stat(ctx, key)
	}
	h.metrics.observe(ctx, "stat", started, err)
	h.metrics.charge(key, cost.Requests{Gets: 1}, err)
	return info, err
}

// isInSource reports whether to ask a clone's source for key, after its own bucket has returned err.
func (h *Handle) isInSource(key string, err error) bool {
	return h.cfg.Source != nil && errors.Is(err, objstore.ErrNotFound) && h.cfg.InSource(key)
}

// List implements objstore.Bucket. It fails with objstore.ErrUnordered at a key that is out of order.
func (h *Handle) List(ctx context.Context, prefix, after string, f func(objstore.ObjectInfo) bool) error {
	started, listed := time.Now(), int64(0)
	previous, isOrdered := after, true
	check := func(o objstore.ObjectInfo) bool {
		listed++
		isOrdered = previous == "" || objstore.MayFollow(previous, o.Key)
		previous = o.Key
		return isOrdered && f(o)
	}

	driver, err := h.forRead(ctx, "list", prefix)
	if err == nil {
		err = driver.List(ctx, prefix, after, check)
	}
	if !isOrdered {
		err = &objstore.ObjectError{Op: "list", Key: prefix, Err: objstore.ErrUnordered}
	}
	h.metrics.observe(ctx, "list", started, err)
	h.metrics.charge(prefix, cost.Requests{Puts: h.Classes().ListRequests(listed)}, err)
	return err
}

// Delete implements objstore.Bucket. Data is deleted through package gc.
func (h *Handle) Delete(ctx context.Context, keys []string) error {
	started := time.Now()
	err := h.change(ctx, "delete", "", func(driver objstore.Bucket) error { return driver.Delete(ctx, keys) })
	h.metrics.observe(ctx, "delete", started, err)
	return err
}
