package diskspace

import (
	"crypto/rand"
	"errors"
	"path/filepath"

	"varve/internal/base/vfs"
)

// The reserve file holds space for the small writes that have to precede the freeing of a full disk.
// It is released in steps, because appends to other logs may take what becomes free.
const (
	reserveName  = "varve-reserve"
	reserveBytes = 2 << 20
	reserveStep  = 64 << 10
)

// FillReserve brings the reserve file of a log directory to its full size.
func FillReserve(dir string) error {
	fs, path := vfs.OS(), filepath.Join(dir, reserveName)
	if info, err := fs.Stat(path); err == nil && info.Size() >= reserveBytes {
		return nil
	}
	file, err := fs.Create(path)
	if err != nil {
		return err
	}
	block := make([]byte, reserveStep)
	for at := int64(0); at < reserveBytes && err == nil; at += reserveStep {
		_, _ = rand.Read(block) // it never fails; a file system may compress zeros away
		_, err = file.WriteAt(block, at)
	}
	return errors.Join(err, file.Close())
}

// ReleaseReserve frees a part of the reserve file of a log directory. It returns false if none is left.
func ReleaseReserve(fs *vfs.FS, dir string) bool {
	return shrinkReserve(fs, dir, func(size int64) int64 { return max(size-reserveStep, 0) })
}

func shrinkReserve(fs *vfs.FS, dir string, to func(size int64) int64) bool {
	file, err := fs.OpenWrite(filepath.Join(dir, reserveName))
	if err != nil {
		return false
	}
	defer file.Close()
	size, err := file.Size()
	return err == nil && size > 0 && file.Truncate(to(size)) == nil
}

// ReleaseForClose frees half of the reserve file if the volume is full, for the indexes and checkpoints
// of a clean shutdown. The other half is for the next start.
func ReleaseForClose(fs *vfs.FS, dir string) {
	if _, usable := vfs.Space(dir); usable < reserveBytes/2 {
		shrinkReserve(fs, dir, func(size int64) int64 { return size / 2 })
	}
}
