package objstore

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/bucket/cost"
)

// listPage is how many keys a store lists for one request.
const listPage = 1000

// counting is a Bucket that counts what is asked of the one behind it.
type counting struct {
	Bucket
	requests, errors, bytes *prometheus.CounterVec
	seconds                 *prometheus.HistogramVec
	bill                    func(key string, r cost.Requests)
}

// Counted returns b with metrics of its requests by operation: put, get, stat, list, delete. Bytes
// of a Get are those that were read. A body that breaks off is an error of its Get; ErrExists,
// which is an answer, and a context that was cancelled are none, unless a silent store is why.
// The result is a VersionStore if b is one. bill gets the requests that a store charges for.
func Counted(b Bucket, reg prometheus.Registerer, bill func(key string, r cost.Requests)) Bucket {
	vec := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "varve_bucket_" + name, Help: help},
			[]string{"op"})
	}

	c := &counting{Bucket: b, bill: bill, requests: vec("requests_total",
		"Calls of the object store; a large put is several requests."),
		errors: vec("errors_total", "Calls of the object store that failed, or whose body broke off."),
		bytes:  vec("bytes_total", "Bytes sent to and read from the object store."),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "varve_bucket_request_seconds",
			Help:    "Time until the object store answered; of a get, until its first byte.",
			Buckets: prometheus.ExponentialBuckets(.001, 2, 15)}, []string{"op"})}
	if reg != nil {
		reg.MustRegister(c.requests, c.errors, c.bytes, c.seconds)
	}
	if store, ok := b.(VersionStore); ok {
		return countingVersions{c, store}
	}
	return c
}

// done counts one call.
func (c *counting) done(ctx context.Context, op string, started time.Time, err error) {
	c.requests.WithLabelValues(op).Inc()
	c.seconds.WithLabelValues(op).Observe(time.Since(started).Seconds())
	c.failed(ctx, op, err)
}

// failed counts err if it is one that an operator should see.
func (c *counting) failed(ctx context.Context, op string, err error) {
	cancelled := errors.Is(err, context.Canceled) && !errors.Is(context.Cause(ctx), ErrSilent)
	if err != nil && !errors.Is(err, ErrExists) && !cancelled {
		c.errors.WithLabelValues(op).Inc()
	}
}

func (c *counting) Put(ctx context.Context, key string, body io.ReaderAt, o PutOptions) error {
	started := time.Now()
	err := c.Bucket.Put(ctx, key, body, o)
	c.done(ctx, "put", started, err)
	if err == nil {
		c.bytes.WithLabelValues("put").Add(float64(o.Size))
		c.bill(key, cost.Requests{Puts: putRequests(o)})
	}
	return err
}

func (c *counting) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	started := time.Now()
	body, err := c.Bucket.Get(ctx, key, offset, length)
	c.done(ctx, "get", started, err)
	if errors.Is(err, ErrNotFound) {
		c.bill(key, cost.Requests{Gets: 1})
	}
	if err != nil {
		return nil, err
	}
	return &countedBody{ReadCloser: body, ctx: ctx, c: c, key: key}, nil
}

type countedBody struct {
	io.ReadCloser
	ctx    context.Context // of the Get
	c      *counting
	key    string
	read   atomic.Int64 // Close may interrupt a Read
	closed atomic.Bool
}

func (b *countedBody) Close() error {
	if !b.closed.Swap(true) {
		b.c.bill(b.key, cost.Requests{Gets: 1, ReadBytes: b.read.Load()})
	}
	return b.ReadCloser.Close()
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.read.Add(int64(n))
	b.c.bytes.WithLabelValues("get").Add(float64(n))
	if !errors.Is(err, io.EOF) {
		b.c.failed(b.ctx, "get", err)
	}
	return n, err
}

func (c *counting) Stat(ctx context.Context, key string) (ObjectInfo, error) {
	started := time.Now()
	info, err := c.Bucket.Stat(ctx, key)
	c.done(ctx, "stat", started, err)
	if err == nil || errors.Is(err, ErrNotFound) {
		c.bill(key, cost.Requests{Gets: 1})
	}
	return info, err
}

func (c *counting) List(ctx context.Context, prefix, after string, f func(ObjectInfo) bool) error {
	started := time.Now()
	var listed int64
	err := c.Bucket.List(ctx, prefix, after, func(o ObjectInfo) bool { listed++; return f(o) })
	c.done(ctx, "list", started, err)
	if err == nil {
		c.bill(prefix, cost.Requests{Puts: 1 + listed/listPage})
	}
	return err
}

func (c *counting) Delete(ctx context.Context, keys []string) error {
	started := time.Now()
	err := c.Bucket.Delete(ctx, keys)
	c.done(ctx, "delete", started, err)
	return err
}

// countingVersions is counting for a bucket that may keep versions. Their requests count as those
// of objects, but a refusal is no error: many stores and policies allow none of them.
type countingVersions struct {
	*counting
	VersionStore
}

func (c countingVersions) done(ctx context.Context, op string, started time.Time, err error) {
	if IsFinal(err) {
		err = nil
	}
	c.counting.done(ctx, op, started, err)
}

func (c countingVersions) ListVersions(ctx context.Context, prefix string) ([]ObjectVersion, error) {
	started := time.Now()
	all, err := c.VersionStore.ListVersions(ctx, prefix)
	c.done(ctx, "list", started, err)
	if err == nil {
		c.bill(prefix, cost.Requests{Puts: 1 + int64(len(all))/listPage})
	}
	return all, err
}

func (c countingVersions) GetVersion(ctx context.Context, key, id string) (io.ReadCloser, error) {
	started := time.Now()
	body, err := c.VersionStore.GetVersion(ctx, key, id)
	c.done(ctx, "get", started, err)
	if err != nil {
		return nil, err
	}
	return &countedBody{ReadCloser: body, ctx: ctx, c: c.counting, key: key}, nil
}

func (c countingVersions) DeleteVersion(ctx context.Context, key, id string) error {
	started := time.Now()
	err := c.VersionStore.DeleteVersion(ctx, key, id)
	c.done(ctx, "delete", started, err)
	return err
}
