package testfault

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"varve/tiering"
)

// Memory is a bucket in memory, which tests can copy in no time. The zero value is an empty one.
type Memory struct {
	mu struct {
		sync.Mutex
		objects map[string]object
	}
}

type object struct {
	info     tiering.ObjectInfo
	data     []byte // never changed
	unlisted bool
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Put implements tiering.Bucket.
func (m *Memory) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	data, err := io.ReadAll(io.NewSectionReader(body, 0, o.Size))
	if err == nil && crc32.Checksum(data, castagnoli) != o.CRC32C {
		err = tiering.ErrChecksum
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return &tiering.ObjectError{Op: "put", Key: key, Err: err}
	}

	if o.IfNoneMatch {
		return &tiering.ObjectError{Op: "put", Key: key, Err: tiering.ErrUnsupported}
	}
	m.Store(key, data)
	return nil
}

// Store puts an object, and keeps data.
func (m *Memory) Store(key string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.objects == nil {
		m.mu.objects = map[string]object{}
	}
	info := tiering.ObjectInfo{Key: key, Size: int64(len(data)), Modified: time.Now()}
	m.mu.objects[key] = object{info: info, data: data}
}

func (m *Memory) find(op, key string) (object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, found := m.mu.objects[key]
	if !found {
		return o, &tiering.ObjectError{Op: op, Key: key, Err: tiering.ErrNotFound}
	}
	return o, nil
}

// Get implements tiering.Bucket.
func (m *Memory) Get(_ context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	o, err := m.find("get", key)
	if err != nil {
		return nil, err
	}
	if length < 0 {
		length = o.info.Size
	}
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(o.data), offset, length)), nil
}

// Stat implements tiering.Bucket.
func (m *Memory) Stat(_ context.Context, key string) (tiering.ObjectInfo, error) {
	o, err := m.find("stat", key)
	return o.info, err
}

// List implements tiering.Bucket.
func (m *Memory) List(_ context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	for _, key := range m.Keys(prefix) {
		o, err := m.find("list", key)
		if err == nil && !o.unlisted && key > after && !f(o.info) {
			break
		}
	}
	return nil
}

// Delete implements tiering.Bucket.
func (m *Memory) Delete(_ context.Context, keys []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range keys {
		delete(m.mu.objects, key)
	}
	return nil
}

// Keys returns the keys that begin with prefix, sorted. Those that List leaves out are among them.
func (m *Memory) Keys(prefix string) (keys []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.mu.objects {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Unlist has List leave out an object that can be read, as a store does that lists late.
func (m *Memory) Unlist(key string) { m.change(key, func(o *object) { o.unlisted = true }) }

// Relist undoes Unlist.
func (m *Memory) Relist(key string) { m.change(key, func(o *object) { o.unlisted = false }) }

// Damage flips a bit in the middle of an object.
func (m *Memory) Damage(key string) {
	m.change(key, func(o *object) {
		o.data = slices.Clone(o.data)
		o.data[len(o.data)/2] ^= 1
	})
}

// Age makes all objects older by d.
func (m *Memory) Age(d time.Duration) {
	for _, key := range m.Keys("") {
		m.change(key, func(o *object) { o.info.Modified = o.info.Modified.Add(-d) })
	}
}

func (m *Memory) change(key string, f func(*object)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.mu.objects[key]
	f(&o)
	m.mu.objects[key] = o
}

// Mark returns a function that brings back the objects of now.
func (m *Memory) Mark() (rewind func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	saved := maps.Clone(m.mu.objects)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.objects = maps.Clone(saved)
	}
}
