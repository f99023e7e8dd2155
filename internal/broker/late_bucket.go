package broker

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"varve/internal/bucket/buckets"
	"varve/tiering"
)

// bucketTimeout is how long a broker that starts waits for the object store.
const bucketTimeout = 10 * time.Second

// A lateBucket stands for a bucket whose object store was away when the broker started. Each call
// tries to open the bucket, until one succeeds. Meanwhile the broker serves what is on its disks.
type lateBucket struct {
	open   func(context.Context) (tiering.Bucket, error)
	opened atomic.Pointer[tiering.Bucket]
}

// openSoon opens a bucket, and logs what it cannot do. If its object store cannot be reached, it
// returns a lateBucket. Any other failure is an error, because only the operator can fix it.
func openSoon(ctx context.Context, log *slog.Logger,
	open func(context.Context) (tiering.Bucket, error)) (tiering.Bucket, error) {
	soon, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()

	b, err := open(soon)
	switch {
	case err == nil:
		buckets.Report(ctx, log, b)
		return b, nil
	case ctx.Err() != nil, errors.Is(err, tiering.ErrNoCredentials):
		return nil, err
	case soon.Err() == nil && !isAway(err):
		return nil, buckets.Explain(err)
	}

	// What is on the disks can be served without the bucket. So an outage of the store does not
	// keep the broker from starting.
	log.Warn("object store not reachable: starting without it", "error", buckets.Explain(err),
		"hint", "uploads, and reads of what is only in the bucket, wait until it is back")
	return &lateBucket{open: func(ctx context.Context) (tiering.Bucket, error) {
		b, err := open(ctx)
		if err != nil {
			return nil, buckets.Explain(err)
		}
		buckets.Report(ctx, log, b)
		return b, nil
	}}, nil
}

// isAway returns true if err says that the object store cannot be reached, and may come back. A
// store whose certificate is not trusted does not: it is there. One whose certificate has expired
// may get another one.
//
// Every error of the system is a net.Error, also one about a directory that cannot be made. Only
// that of a file system whose server is away counts.
func isAway(err error) bool {
	var file *fs.PathError
	if errors.As(err, &file) {
		return slices.Contains([]error{syscall.EIO, syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN}, file.Err)
	}
	if buckets.SecureRemedy(err) != "" && !buckets.IsExpired(err) {
		return false
	}
	var network net.Error
	return errors.As(err, &network) || errors.Is(err, tiering.ErrUnavailable)
}

// bucket returns the bucket, and opens it if that has not succeeded yet. op and key are what the
// caller wants to do, for the error. Several calls may open the bucket at the same time: the last
// one's stays.
func (l *lateBucket) bucket(ctx context.Context, op, key string) (tiering.Bucket, error) {
	if b := l.opened.Load(); b != nil {
		return *b, nil
	}
	b, err := l.open(ctx)
	if err != nil {
		return nil, &tiering.ObjectError{Op: op, Key: key, Err: err}
	}
	l.opened.Store(&b)
	return b, nil
}

func (l *lateBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	b, err := l.bucket(ctx, "put", key)
	if err != nil {
		return err
	}
	return b.Put(ctx, key, body, o)
}

func (l *lateBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	b, err := l.bucket(ctx, "get", key)
	if err != nil {
		return nil, err
	}
	return b.Get(ctx, key, offset, length)
}

func (l *lateBucket) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	b, err := l.bucket(ctx, "stat", key)
	if err != nil {
		return tiering.ObjectInfo{}, err
	}
	return b.Stat(ctx, key)
}

func (l *lateBucket) List(ctx context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	b, err := l.bucket(ctx, "list", prefix)
	if err != nil {
		return err
	}
	return b.List(ctx, prefix, after, f)
}

func (l *lateBucket) Delete(ctx context.Context, keys []string) error {
	b, err := l.bucket(ctx, "delete", "")
	if err != nil {
		return err
	}
	return b.Delete(ctx, keys)
}
