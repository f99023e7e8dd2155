package journal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"

	"varve/internal/base/vfs"
)

// ErrSync marks the failure of a sync, after which nobody knows what the disk has.
var ErrSync = errors.New("syncing the journal")

// zeros is the most that a file grows by beyond a frame. A sync of bytes that replace others needs no
// commit of the file system's own journal.
var zeros [256 << 10]byte

// A File is one file of a journal. It is not safe for concurrent use.
type File struct {
	file     *vfs.File
	sequence uint64
	stamp    stamp
	end      int64 // of the frames; 0: there is no header yet
	size     int64 // of the file
}

// Create opens an empty file, or makes it. The caller syncs the directory.
func Create(fs *vfs.FS, path string, sequence uint64) (*File, error) {
	file, err := fs.Create(path)
	if err != nil {
		return nil, err
	}
	return &File{file: file, sequence: sequence}, nil
}

// Sequence orders the files of a journal.
func (f *File) Sequence() uint64 { return f.sequence }

// Used returns the bytes of the frames since the last Reset.
func (f *File) Used() int64 { return max(f.end-fileHeader, 0) }

// Append makes a frame with at least one entry durable. After an error other than ErrSync the file
// has the frames of before, and takes further ones.
func (f *File) Append(frame *Frame) error {
	if f.end == 0 {
		if err := f.writeHeader(); err != nil {
			return err
		}
	}

	end := f.end + int64(frame.Len())
	if end > f.size {
		ahead := zeros[:min(end, int64(len(zeros)))]
		if _, err := f.file.WriteAt(ahead, end); err != nil {
			return err
		}
		f.size = end + int64(len(ahead))
	}

	f.stamp.seal(frame.buf)
	if _, err := f.file.WriteAt(frame.buf, f.end); err != nil {
		return err
	}
	f.end = end
	return f.sync()
}

// Reset drops all frames, durably, and needs no space on the disk. With reuse the file keeps as many
// bytes as it has used, and old records in them. Otherwise it is empty.
func (f *File) Reset(sequence uint64, reuse bool) error {
	f.sequence = sequence
	if f.size == 0 {
		return nil
	}
	if keep := f.end; reuse && f.Used() > 0 {
		switch err := f.writeHeader(); {
		case errors.Is(err, ErrSync):
			return err
		case err == nil && f.size <= keep+2*int64(len(zeros)):
			return nil
		case err == nil:
			f.size = keep
			return f.file.Truncate(keep)
		}
	}

	f.end, f.size = 0, 0
	if err := f.file.Truncate(0); err != nil {
		return err
	}
	return f.sync()
}

func (f *File) writeHeader() error {
	_, _ = rand.Read(f.stamp[:8]) // it never fails
	binary.BigEndian.PutUint64(f.stamp[8:], f.sequence)

	var header [fileHeader]byte
	f.stamp.seal(header[:frameHeader])
	f.stamp.seal(header[frameHeader:])
	if _, err := f.file.WriteAt(header[:], 0); err != nil {
		return err
	}
	f.end, f.size = fileHeader, max(f.size, fileHeader)
	return f.sync()
}

func (f *File) sync() error {
	if err := f.file.Sync(); err != nil {
		return fmt.Errorf("%w: %w", ErrSync, err)
	}
	return nil
}

// Close closes the file, and leaves its frames.
func (f *File) Close() error { return f.file.Close() }
