package compact

import (
	"errors"
	"io"

	"varve/internal/base/reserve"
)

// A File is scratch space, which is gone when it is closed.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// errScratchFull says that a blockStore has all the space that it may have, or that the disk gives.
var errScratchFull = errors.New("the disk has no room for the keys of a pass")

// A blockStore keeps blocks of one size in scratch files. It reserves these as it grows, so that a small pass needs
// none, and a large one does not take more than it uses.
type blockStore struct {
	blockBytes int64
	maxBytes   int64
	create     func(bytes int64) (File, error)

	files []File
	bytes int64 // of the files
	free  []block
}

// A block is a place in a blockStore.
type block struct{ file, index int32 }

// alloc returns a free block, or errScratchFull.
func (s *blockStore) alloc() (block, error) {
	if len(s.free) == 0 {
		if err := s.grow(); err != nil {
			return block{}, err
		}
	}
	last := len(s.free) - 1
	b := s.free[last]
	s.free = s.free[:last]
	return b, nil
}

// grow adds a file of a quarter of the store's size, or the largest smaller one that there is room for.
func (s *blockStore) grow() error {
	const minBlocks = 64
	blocks := min(max(s.bytes/s.blockBytes/4, minBlocks), (s.maxBytes-s.bytes)/s.blockBytes)
	if blocks <= 0 {
		return errScratchFull
	}
	file, err := s.create(blocks * s.blockBytes)
	for errors.Is(err, reserve.ErrNoSpace) && blocks > minBlocks {
		blocks /= 2
		file, err = s.create(blocks * s.blockBytes)
	}
	if errors.Is(err, reserve.ErrNoSpace) {
		return errScratchFull
	}
	if err != nil {
		return err
	}

	for i := blocks - 1; i >= 0; i-- {
		s.free = append(s.free, block{file: int32(len(s.files)), index: int32(i)})
	}
	s.files = append(s.files, file)
	s.bytes += blocks * s.blockBytes
	return nil
}

func (s *blockStore) release(blocks []block) { s.free = append(s.free, blocks...) }

func (s *blockStore) write(b block, data []byte) error {
	_, err := s.files[b.file].WriteAt(data, int64(b.index)*s.blockBytes)
	return err
}

func (s *blockStore) read(b block, data []byte) error {
	_, err := s.files[b.file].ReadAt(data, int64(b.index)*s.blockBytes)
	return err
}

// close gives all space back. It may be repeated.
func (s *blockStore) close() {
	for _, file := range s.files {
		_ = file.Close() // it has no name any more
	}
	s.files = nil
	s.free = nil
	s.bytes = 0
}
