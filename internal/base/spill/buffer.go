// Package spill holds intermediate data that may not fit into memory, in a scratch file.
package spill

import (
	"errors"
	"fmt"
	"hash/crc32"

	"varve/internal/base/vfs"
)

// memoryBytes is how much a Buffer keeps in memory. That spares the disk all small work.
const memoryBytes = 4 << 20

// A Disk returns a file that is gone when it is closed, and how many bytes it may take. Without room the file may
// be nil.
type Disk func() (file *vfs.File, room int64, err error)

// ErrDamaged says that the disk does not return what it was given.
var ErrDamaged = errors.New("the local disk has damaged a scratch file")

var errNoRoom = errors.New("no disk space for a scratch file")

// A Buffer stores blocks: the first ones in memory, the others on Disk. It is not safe for concurrent use, and must
// be closed.
type Buffer struct {
	Disk Disk // nil: there is none

	inMemory   int
	file       *vfs.File
	size, room int64
	err        error // why the disk takes no more
}

// A Block says where a Buffer has some bytes.
type Block struct {
	data   []byte // nil: in the file
	offset int64
	length int
	crc    uint32
}

// Add takes over data, which must not be empty. After an error the earlier blocks can still be read.
func (b *Buffer) Add(data []byte) (Block, error) {
	if b.inMemory+cap(data) <= memoryBytes {
		b.inMemory += cap(data)
		return Block{data: data}, nil
	}
	if b.err == nil && b.file == nil && b.Disk != nil {
		b.file, b.room, b.err = b.Disk()
	}
	if b.err == nil && b.size+int64(len(data)) > b.room {
		b.err = errNoRoom
	}
	if b.err == nil {
		_, b.err = b.file.WriteAt(data, b.size)
	}
	if b.err != nil {
		return Block{}, b.err
	}
	block := Block{offset: b.size, length: len(data), crc: crc32.ChecksumIEEE(data)}
	b.size += int64(len(data))
	return block, nil
}

// Read returns the bytes of a block, which the caller must not change. Every error is an ErrDamaged.
func (b *Buffer) Read(block Block) ([]byte, error) {
	if block.data != nil {
		return block.data, nil
	}
	data := make([]byte, block.length)
	if _, err := b.file.ReadAt(data, block.offset); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if crc32.ChecksumIEEE(data) != block.crc {
		return nil, ErrDamaged
	}
	return data, nil
}

// Close frees the disk space. It may be called again.
func (b *Buffer) Close() {
	if b.file != nil {
		_ = b.file.Close() // nobody needs its content
	}
}
