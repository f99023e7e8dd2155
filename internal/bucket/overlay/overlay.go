// Package overlay keeps what is written to a bucket in a scratch file, so that the bucket itself is only read.
package overlay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"

	"github.com/google/uuid"

	"varve/internal/base/vfs"
	"varve/internal/bucket/objstore"
)

// A Bucket has the objects of another one, and its own above them. List returns only the former. It is safe for
// concurrent use.
type Bucket struct {
	below objstore.Bucket
	dir   string
	open  func() (*vfs.File, error) // the scratch file, which has no name

	mu struct {
		sync.Mutex
		objects map[string]extent
		size    int64 // of the scratch file
	}
}

type extent struct{ position, bytes int64 }

// New returns a Bucket whose first Put makes a scratch file in dir. The caller closes it.
func New(below objstore.Bucket, dir string) *Bucket {
	b := &Bucket{below: below, dir: dir}
	b.open = sync.OnceValues(b.create)
	b.mu.objects = map[string]extent{}
	return b
}

func (b *Bucket) create() (*vfs.File, error) {
	fs, path := vfs.OS(), filepath.Join(b.dir, uuid.NewString()+".tmp")
	file, err := fs.Create(path)
	if err != nil {
		return nil, err
	}
	if err := fs.Remove(path); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// Close frees the scratch file. It comes after the last call.
func (b *Bucket) Close() {
	b.mu.Lock()
	used := b.mu.size > 0
	b.mu.Unlock()
	if !used {
		return
	}
	if file, err := b.open(); err == nil {
		_ = file.Close() // nothing of it is needed
	}
}

// Put implements objstore.Bucket, without conditions.
func (b *Bucket) Put(_ context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	b.mu.Lock()
	e := extent{b.mu.size, o.Size}
	b.mu.size += o.Size
	b.mu.Unlock()

	file, err := b.open()
	if err == nil {
		_, err = io.Copy(io.NewOffsetWriter(file, e.position), io.NewSectionReader(body, 0, e.bytes))
	}
	if err != nil {
		return fmt.Errorf("writing a scratch file in %s: %w", b.dir, err)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.objects[key] = e
	return nil
}

func (b *Bucket) find(key string) (extent, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, ok := b.mu.objects[key]
	return e, ok
}

// Has reports whether the object at key is in the scratch file.
func (b *Bucket) Has(key string) bool {
	_, ok := b.find(key)
	return ok
}

// Get implements objstore.Bucket.
func (b *Bucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	e, ok := b.find(key)
	if !ok {
		return b.below.Get(ctx, key, offset, length)
	}
	file, err := b.open()
	if err != nil {
		return nil, err
	}
	if length < 0 || length > e.bytes-offset {
		length = max(e.bytes-offset, 0)
	}
	return io.NopCloser(io.NewSectionReader(file, e.position+offset, length)), nil
}

// Stat implements objstore.Bucket.
func (b *Bucket) Stat(ctx context.Context, key string) (objstore.ObjectInfo, error) {
	if e, ok := b.find(key); ok {
		return objstore.ObjectInfo{Key: key, Size: e.bytes}, nil
	}
	return b.below.Stat(ctx, key)
}

// List implements objstore.Bucket.
func (b *Bucket) List(ctx context.Context, prefix, after string, f func(objstore.ObjectInfo) bool) error {
	return b.below.List(ctx, prefix, after, f)
}

// Delete removes objects from the scratch file only.
func (b *Bucket) Delete(_ context.Context, keys []string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range keys {
		delete(b.mu.objects, key)
	}
	return nil
}
