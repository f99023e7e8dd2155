package tiering

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"sync"

	"varve/metadata"
)

// CopySegment writes the objects of c.To, which have the records of c.From, and returns c.To with
// the size of its bundle. topic is the name of its topic. A copy that fails may leave objects.
// They are the copy's own, also if c.From shares those of another segment.
func CopySegment(ctx context.Context, b Bucket, c metadata.SegmentCopy, topic string) (metadata.RemoteSegment, error) {
	to := c.To
	to.Shares = nil
	bundle, err := fetchBundle(ctx, b, &c.From)
	if err != nil {
		return to, err
	}
	if err := bundle.settleTime(ctx, b, &c.From); err != nil {
		return to, err
	}
	if err := copyLog(ctx, b, &c.From, &to); err != nil {
		return to, err
	}

	// Readers refuse a bundle that describes another segment than its row.
	bundle.Topic = topic
	bundle.Segment = to
	bundle.Copy = nil
	err = putBundle(ctx, b, &to, bundle)
	return to, err
}

// putBundle writes the bundle of a copy, and notes its size in to.
func putBundle(ctx context.Context, b Bucket, to *metadata.RemoteSegment, bundle *Bundle) error {
	idx := bundle.Encode()
	crc := crc32.Checksum(idx, castagnoli)
	to.IdxBytes = int64(len(idx))
	if err := b.Put(ctx, IdxKey(to), bytes.NewReader(idx), PutOptions{Size: to.IdxBytes, CRC32C: crc}); err != nil {
		return err
	}
	return checkStored(ctx, b, IdxKey(to), to.IdxBytes, crc)
}

// IsLost reports whether err, of CopySegment, says that the original is missing or damaged.
func IsLost(err error) bool {
	var object *ObjectError
	if !errors.As(err, &object) || object.Op == "verify" { // that is about the copy
		return false
	}
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrChecksum) || object.Op == "decode"
}

// copyLog copies the bytes of a segment, which are the same for any topic.
func copyLog(ctx context.Context, b Bucket, from, to *metadata.RemoteSegment) error {
	check := func() error { return checkStored(ctx, b, LogKey(to), from.LogBytes, from.LogCRC32C) }

	// The store is faster, and the bytes need not travel. If it cannot, they do.
	if store, ok := b.(Copier); ok && store.Copy(ctx, LogKey(from), LogKey(to)) == nil && check() == nil {
		return nil
	}

	object := &objectBytes{ctx: ctx, bucket: b, key: LogKey(from), size: from.LogBytes}
	if err := b.Put(ctx, LogKey(to), object, PutOptions{Size: from.LogBytes, CRC32C: from.LogCRC32C}); err != nil {
		return err
	}
	return check()
}

// copyWindow is how much of an object is held in memory while it is copied, in bytes. Drivers read
// parts of this size, each of them twice.
const copyWindow = 64 << 20

// objectBytes reads an object of a bucket as an io.ReaderAt.
type objectBytes struct {
	ctx    context.Context // of the copy
	bucket Bucket
	key    string
	size   int64

	mu struct {
		sync.Mutex
		at     int64 // where window begins, a multiple of copyWindow
		window []byte
	}
}

func (o *objectBytes) ReadAt(p []byte, offset int64) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for n < len(p) {
		at := offset + int64(n)
		if at >= o.size {
			return n, io.EOF
		}
		if o.mu.window == nil || at < o.mu.at || at >= o.mu.at+int64(len(o.mu.window)) {
			if err := o.load(at - at%copyWindow); err != nil {
				return n, err
			}
		}
		n += copy(p[n:], o.mu.window[at-o.mu.at:])
	}
	return n, nil
}

// load reads the window that begins at offset at. REQUIRES: mu.
func (o *objectBytes) load(at int64) error {
	o.mu.window = nil
	length := min(copyWindow, o.size-at)
	body, err := o.bucket.Get(o.ctx, o.key, at, length)
	if err != nil {
		return err
	}
	defer body.Close()

	window := make([]byte, length)
	if _, err := io.ReadFull(body, window); err != nil {
		return &ObjectError{"get", o.key, err}
	}
	o.mu.at = at
	o.mu.window = window
	return nil
}
