package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

const (
	// shrinkBytes is how much of a deleted file is freed at a time. It is also the largest folio of the page cache: a
	// cut within one would zero bytes that sendfile has handed to a socket.
	shrinkBytes = 2 << 20
	// After shrinkGrace, a file that takes longer than maxShrinkStep a step is freed at once: deletions must keep up
	// with writes.
	shrinkGrace, maxShrinkStep = 100 * time.Millisecond, 8 * time.Millisecond
)

// Discard is RemoveAll, but frees large files in steps. That takes about twice as long. In one step it would hold up
// the syncs of other files, for a second per GiB on ext4 with the option discard.
func (f *FS) Discard(path string) error { return f.discard(path, shrink) }

func (f *FS) discard(path string, shrink func(*os.File)) error {
	if err := f.see(Op{Kind: Remove, Path: path}); err != nil {
		return err
	}
	// RemoveAll gets whatever fails here.
	_ = filepath.WalkDir(path, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		if info, err := e.Info(); err != nil || info.Size() <= shrinkBytes {
			return err
		}
		file, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		// The sync keeps a crash from bringing back a shortened file under an earlier name.
		if os.Remove(name) == nil && isLastReference(file) && file.Sync() == nil {
			shrink(file)
		}
		return file.Close()
	})
	return os.RemoveAll(path)
}

// CreateScratch makes an empty file at path and removes its name. Close frees it as Discard does.
func (f *FS) CreateScratch(path string) (*File, error) {
	file, err := f.Create(path)
	if err != nil {
		return nil, err
	}
	if err := f.Remove(path); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	file.scratch = true
	return file, nil
}

// shrink frees most of a file without a name, and leaves the disk to others half of the time.
func shrink(file *os.File) {
	info, err := file.Stat()
	if err != nil || os.Getpagesize() != 4096 { // larger pages make larger folios
		return
	}
	resumed := time.Now()
	deadline := resumed.Add(shrinkGrace)
	for size := (info.Size() - 1) / shrinkBytes * shrinkBytes; size > 0; size -= shrinkBytes {
		if deadline = deadline.Add(maxShrinkStep); time.Now().After(deadline) || file.Truncate(size) != nil {
			return
		}
		if busy := time.Since(resumed); busy >= time.Millisecond {
			time.Sleep(min(busy, maxShrinkStep/2))
			resumed = time.Now()
		}
	}
}
