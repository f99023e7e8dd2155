package tail

import (
	"errors"
	"hash/crc32"
	"io"
	"sort"
	"sync"

	"varve/internal/bucket/objstore"
	"varve/tiering/internal/segment"
)

var errReleased = errors.New("the tail object is read after its requests have ended")

// A Body is the bytes of an object, in parts that have stayed where they were. Any number of requests may read it at
// a time.
type Body struct {
	sums []segment.Chunk // the Length and CRC32C of each part
	ends []int64         // of each part, in the object

	mu struct {
		sync.RWMutex
		parts    [][]byte
		released bool
	}
}

// newBody returns a Body that begins with head.
func newBody(head []byte) *Body {
	b := &Body{}
	b.add(head, crc32.Checksum(head, objstore.Castagnoli))
	return b
}

// add appends a part with its checksum. REQUIRES: nobody else has b yet.
func (b *Body) add(part []byte, crc uint32) {
	b.sums = append(b.sums, segment.Chunk{Length: int32(len(part)), CRC32C: crc})
	b.ends = append(b.ends, b.Size()+int64(len(part)))
	b.mu.parts = append(b.mu.parts, part)
}

// Size returns the size of the object in bytes.
func (b *Body) Size() int64 {
	if len(b.ends) == 0 {
		return 0
	}
	return b.ends[len(b.ends)-1]
}

// checksum returns the CRC-32C of the object.
func (b *Body) checksum() uint32 { return segment.JoinedCRC(b.sums) }

// ReadAt implements io.ReaderAt.
func (b *Body) ReadAt(p []byte, offset int64) (n int, err error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if b.mu.released {
		return 0, errReleased
	}

	first := sort.Search(len(b.ends), func(i int) bool { return b.ends[i] > offset })
	for i := first; i < len(b.ends) && n < len(p); i++ {
		part := b.mu.parts[i]
		start := b.ends[i] - int64(len(part))
		n += copy(p[n:], part[offset+int64(n)-start:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// release ends all reads, so that the memory of the parts can be used again. An HTTP transport may go on reading the
// body of a request that has failed, and must not send another object's bytes under this one's key.
func (b *Body) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.parts = nil
	b.mu.released = true
}
