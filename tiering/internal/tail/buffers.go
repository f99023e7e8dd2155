package tail

import (
	"math/bits"
	"sync"
)

// minBufferBytes is the capacity of the smallest buffer.
const minBufferBytes = 4 << 10

// buffers has a *sync.Pool of empty buffers for each capacity. A buffer counts against the memory budget until its PUTs
// have ended, so a small object must not get a large one.
var buffers sync.Map

// bufferCapacity rounds size up to one of four steps between two powers of two: by less than a quarter.
func bufferCapacity(size int64) int {
	size = max(size, minBufferBytes)
	step := int64(1) << (bits.Len64(uint64(size)) - 3)
	return int((size + step - 1) / step * step)
}

func bufferPool(capacity int) *sync.Pool {
	pool, ok := buffers.Load(capacity)
	if !ok {
		pool, _ = buffers.LoadOrStore(capacity, &sync.Pool{})
	}
	return pool.(*sync.Pool)
}

// getBuffer returns an empty buffer with room for size bytes.
func getBuffer(size int64) *[]byte {
	capacity := bufferCapacity(size)
	if buf, ok := bufferPool(capacity).Get().(*[]byte); ok {
		return buf
	}
	return new(make([]byte, 0, capacity))
}

// putBuffer takes back a buffer of getBuffer that nobody reads any more.
func putBuffer(buf *[]byte) { bufferPool(cap(*buf)).Put(buf) }
