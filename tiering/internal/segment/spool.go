package segment

import (
	"io"
	"os"
	"sync"

	"varve/internal/base/memory"
)

const (
	spoolPieceBytes = 256 << 10
	// A spool always has minSpoolMemory, and up to maxSpoolMemory while its pool has much to spare. A file would take
	// fresh pages of the kernel, and a sync of the file system would write them.
	minSpoolMemory, maxSpoolMemory = 1 << 20, 64 << 20
)

// A ScratchFile is a temporary file, which Close removes.
type ScratchFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// Scratch returns a file for about so many bytes, or an error if there is no room for them.
type Scratch func(bytes int64) (ScratchFile, error)

type spoolPiece = [spoolPieceBytes]byte

var spoolPieces = sync.Pool{New: func() any { return new(spoolPiece) }}

// A Spool holds a compressed object until it is uploaded: drivers need its size and checksum first, and read it more
// than once. Its first bytes are in memory, and the rest in a file. ReadAt and Close are safe for concurrent use.
type Spool struct {
	scratch Scratch
	pool    *memory.Pool // nil: it has only minSpoolMemory
	charged int64        // bytes of pool
	size    int64

	// A request that was given up may still read, and must not get the bytes of another segment.
	mu     sync.RWMutex
	pieces []*spoolPiece
	file   ScratchFile // nil: all is in memory
	closed bool
}

func (s *Spool) memoryBytes() int64 { return int64(len(s.pieces)) * spoolPieceBytes }

// append adds p, with which the share done of the object is there.
func (s *Spool) append(p []byte, done float64) error {
	expected := int64(float64(s.size+int64(len(p))) / done)
	for len(p) > 0 && s.file == nil && (s.size < s.memoryBytes() || s.grow()) {
		n := copy(s.pieces[len(s.pieces)-1][s.size%spoolPieceBytes:], p)
		s.size += int64(n)
		p = p[n:]
	}
	if len(p) == 0 {
		return nil
	}

	if s.file == nil {
		file, err := s.scratch(expected - s.size)
		if err != nil {
			return err
		}
		s.file = file
	}
	_, err := s.file.WriteAt(p, s.size-s.memoryBytes())
	s.size += int64(len(p))
	return err
}

// grow adds a piece of memory, if it may. It never waits, because the caller holds some of the pool already.
func (s *Spool) grow() bool {
	if s.memoryBytes() >= minSpoolMemory {
		if s.pool == nil || s.memoryBytes() >= maxSpoolMemory || s.pool.Free() < s.pool.Limit()/2 {
			return false
		}
		s.pool.Charge(spoolPieceBytes)
		s.charged += spoolPieceBytes
	}
	s.pieces = append(s.pieces, spoolPieces.Get().(*spoolPiece))
	return true
}

// ReadAt implements io.ReaderAt.
func (s *Spool) ReadAt(p []byte, offset int64) (n int, err error) {
	s.mu.RLock()
	if s.closed {
		s.mu.RUnlock()
		return 0, os.ErrClosed
	}
	inMemory := min(s.size, s.memoryBytes())
	for n < len(p) && offset < inMemory {
		start := offset / spoolPieceBytes * spoolPieceBytes
		piece := s.pieces[offset/spoolPieceBytes][:min(spoolPieceBytes, inMemory-start)]
		copied := copy(p[n:], piece[offset-start:])
		n += copied
		offset += int64(copied)
	}
	s.mu.RUnlock()

	switch {
	case n == len(p):
		return n, nil
	case s.file == nil:
		return n, io.EOF
	}
	rest, err := s.file.ReadAt(p[n:], offset-inMemory)
	return n + rest, err
}

// Close frees the memory and the file. It is called once.
func (s *Spool) Close() {
	s.mu.Lock()
	pieces := s.pieces
	s.pieces = nil
	s.closed = true
	s.mu.Unlock()

	for _, piece := range pieces {
		spoolPieces.Put(piece)
	}
	s.pool.Release(s.charged)
	if s.file != nil {
		_ = s.file.Close() // its content is not needed any more
	}
}
