package commitlog

import "varve/internal/base/vfs"

// A Position is a place in a file, in bytes from its start. The size of a file is the Position of
// its end. Offsets and lengths are plain integers, so the compiler refuses a Position in their
// place.
type Position int64

// Add returns the position n bytes behind p.
func (p Position) Add(n int64) Position { return p + Position(n) }

// Sub returns how many bytes p lies behind from.
func (p Position) Sub(from Position) int64 { return int64(p - from) }

// sizeOfFile returns the position at which a file ends.
func sizeOfFile(file *vfs.File) (Position, error) {
	size, err := file.Size()
	return Position(size), err
}
