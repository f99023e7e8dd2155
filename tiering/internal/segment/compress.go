package segment

import (
	"cmp"
	"context"
	"hash/crc32"
	"io"

	"varve/internal/base/memory"
	"varve/internal/bucket/objstore"
)

const (
	// minCompressBytes is the size of a segment below which its requests cost more than its bytes ever will.
	minCompressBytes = 4 << 10
	// One sample is compressed for each MiB of a segment, up to maxSamples, to see whether the rest is worth it.
	sampleBytes = 64 << 10
	maxSamples  = 32
)

// pays reports whether compression has saved a tenth.
func pays(stored, content int64) bool { return stored*10 <= content*9 }

// Compress returns the compressed .log object of b, which the caller closes, and describes it in b's
// bundle. If that does not pay, or fails, it returns nil and b stays as it is. spare, which may be nil, lends memory in
// place of scratch.
func (b *Built) Compress(ctx context.Context, level Level, scratch Scratch, spare *memory.Pool) (object *Spool,
	err error) {
	size := b.Segment.LogBytes
	buf := make([]byte, min(size, maxFrameBytes))
	if worth, err := isCompressible(b.Log, size, level, buf); !worth || err != nil {
		handledBytes.Add(size)
		return nil, err
	}
	out := &Spool{scratch: scratch, pool: spare}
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
