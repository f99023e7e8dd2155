package objstore

import (
	"context"
	"hash/crc32"
	"io"
	"sync"
)

// copyWindow is how much of an object is held in memory while it is copied, in bytes. Drivers read
// parts of this size, each of them twice.
const copyWindow = 64 << 20

// ObjectBytes reads an object of a bucket as an io.ReaderAt.
type ObjectBytes struct {
	Ctx    context.Context // of the copy
	Bucket Bucket
	Key    string
	Size   int64

	mu struct {
		sync.Mutex
		at     int64 // where window begins, a multiple of copyWindow
		window []byte
	}
}

// ReadAt implements io.ReaderAt.
func (o *ObjectBytes) ReadAt(p []byte, offset int64) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for n < len(p) {
		at := offset + int64(n)
		if at >= o.Size {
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
func (o *ObjectBytes) load(at int64) error {
	o.mu.window = nil
	length := min(copyWindow, o.Size-at)
	body, err := o.Bucket.Get(o.Ctx, o.Key, at, length)
	if err != nil {
		return err
	}
	defer body.Close()

	window := make([]byte, length)
	if _, err := io.ReadFull(body, window); err != nil {
		return &ObjectError{"get", o.Key, err}
	}
	o.mu.at = at
	o.mu.window = window
	return nil
}

// CheckedReader ends with ErrChecksum instead of io.EOF when what was read is not what was written.
type CheckedReader struct {
	R    io.Reader
	sum  uint32
	Want uint32
	Key  string
}

func (c *CheckedReader) Read(p []byte) (int, error) {
	n, err := c.R.Read(p)
	c.sum = crc32.Update(c.sum, Castagnoli, p[:n])
	if err == io.EOF && c.sum != c.Want {
		err = &ObjectError{"get", c.Key, ErrChecksum}
	}
	return n, err
}
