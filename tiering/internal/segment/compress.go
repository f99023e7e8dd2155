package segment

import (
	"bytes"
	"cmp"
	"context"
	"hash/crc32"
	"io"

	"varve/internal/bucket/objstore"
)

const (
	// minCompressBytes is the size of a segment below which its requests cost more than its bytes ever will.
	minCompressBytes = 4 << 10
	// One sample is compressed for each MiB of a segment, up to maxSamples, to see whether the rest is worth it.
	sampleBytes = 64 << 10
	maxSamples  = 32
	// maxSpoolMemory is how many compressed bytes wait for their upload in memory. More go to a file.
	maxSpoolMemory = 1 << 20
)

// A ScratchFile is a temporary file, which Close removes.
type ScratchFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// Scratch returns a file for about so many bytes, or an error if there is no room for them.
type Scratch func(bytes int64) (ScratchFile, error)

// pays reports whether compression has saved a tenth.
func pays(stored, content int64) bool { return stored*10 <= content*9 }

// Compress returns the compressed .log object of b, which the caller closes, and describes it in b's
// bundle. If that does not pay, or fails, it returns nil and b stays as it is.
func (b *Built) Compress(ctx context.Context, level Level, scratch Scratch) (object *Spool, err error) {
	size := b.Segment.LogBytes
	buf := make([]byte, min(size, maxFrameBytes))
	if worth, err := isCompressible(b.Log, size, level, buf); !worth || err != nil {
		handledBytes.Add(size)
		return nil, err
	}
	out := &Spool{scratch: scratch}
	defer func() {
		if object == nil {
			out.Close()
		}
	}()

	var ends []int64
	var frame []byte
	var storedCRC, contentCRC uint32
	for _, c := range b.units() {
		// Frames of equal size: a small last one would compress badly.
		at, end := int64(c.Position), int64(c.end())
		for left := (end - at + maxFrameBytes - 1) / maxFrameBytes; left > 0; left-- {
			content := buf[:(end-at)/left]
			if err := cmp.Or(ctx.Err(), readFullAt(b.Log, content, at)); err != nil {
				return nil, err
			}
			at += int64(len(content))

			// The object will be the only copy. So the checksum is taken of what readers will get.
			frame = level.encodeFrame(frame, content)
			timers[level].Time(func() { err = decodeFrames(content, frame) })
			if err != nil {
				return nil, err
			}
			contentCRC = crc32.Update(contentCRC, objstore.Castagnoli, content)
			storedCRC = addFrameCRC(storedCRC, frame)
			if err := out.append(frame, float64(at)/float64(size)); err != nil {
				return nil, err
			}
		}
		ends = append(ends, out.size)
	}

	if contentCRC != b.Segment.LogCRC32C {
		return nil, ErrDamaged
	}
	if !pays(out.size, size) {
		return nil, nil
	}
	b.setStored(ends, storedCRC)
	return out, nil
}

// isCompressible compresses samples from all over a segment. It reads them into buf, which has room for one.
func isCompressible(log io.ReaderAt, size int64, level Level, buf []byte) (bool, error) {
	if size <= sampleBytes {
		return size >= minCompressBytes, nil
	}
	var stored int64
	var frame []byte
	sample := buf[:sampleBytes]
	samples := min(size>>20+1, maxSamples)
	for i := range samples {
		if err := readFullAt(log, sample, (size-sampleBytes)*(2*i+1)/(2*samples)); err != nil {
			return false, err
		}
		frame = level.encodeFrame(frame, sample)
		stored += int64(len(frame))

		// The other samples cannot change the verdict once it holds with the worst of them.
		worst := (samples - 1 - i) * (frameHeaderBytes + sampleBytes + maxFrameOverhead)
		if pays(stored+worst, samples*sampleBytes) {
			return true, nil
		}
	}
	return false, nil
}

// readFullAt is ReadAt without the io.EOF that may come with the last bytes.
func readFullAt(r io.ReaderAt, p []byte, offset int64) error {
	if n, err := r.ReadAt(p, offset); n < len(p) {
		return err
	}
	return nil
}

// A Spool holds a compressed object until it is uploaded: drivers need its size and checksum first,
// and read it more than once.
type Spool struct {
	scratch Scratch
	size    int64
	memory  []byte
	file    ScratchFile // nil: all is in memory
}

// append adds p, with which the share done of the object is there.
func (s *Spool) append(p []byte, done float64) error {
	at := s.size
	if s.size += int64(len(p)); s.size <= maxSpoolMemory {
		s.memory = append(s.memory, p...)
		return nil
	}
	if s.file == nil {
		file, err := s.scratch(int64(float64(s.size) / done))
		if err != nil {
			return err
		}
		p, at = append(s.memory, p...), 0
		s.file, s.memory = file, nil
	}
	_, err := s.file.WriteAt(p, at)
	return err
}

// ReadAt implements io.ReaderAt.
func (s *Spool) ReadAt(p []byte, offset int64) (int, error) {
	if s.file != nil {
		return s.file.ReadAt(p, offset)
	}
	return bytes.NewReader(s.memory).ReadAt(p, offset)
}

// Close frees the file, if there is one.
func (s *Spool) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is not needed any more
	}
}
