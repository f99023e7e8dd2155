package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/zstd"

	"varve/internal/base/cpu"
	"varve/internal/base/cpu/yield"
	"varve/internal/bucket/objstore"
)

// A compressed .log object is a sequence of zstd frames, none of which spans two blocks. Before each
// stands a header with its sizes and its checksum, so that the object can be read without its bundle.
// To the zstd program the header is a skippable frame. docs/internals/format/segment-object.md is the format.
const (
	// frameMagic begins a skippable frame of 12 bytes. As the base offset of a batch it would be 6·10¹⁸.
	frameMagic       = "\x56\x2a\x4d\x18\x0c\x00\x00\x00"
	frameHeaderBytes = 20
	// maxFrameBytes bounds the content of a frame, and so all buffers, however large a batch is.
	maxFrameBytes = 1 << 20
	// maxFrameOverhead is more than zstd adds to content that it cannot compress.
	maxFrameOverhead = 1 << 10
)

// decoder ignores zstd's own checksum, which is there for the zstd program: frames and chunks have a CRC.
var decoder = sync.OnceValue(func() *zstd.Decoder {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(min(cpu.Cores(), 16)),
		zstd.WithDecoderMaxMemory(maxFrameBytes), zstd.WithDecodeAllCapLimit(true), zstd.IgnoreChecksum(true))
	return d // the options are valid
})

var errFrame = fmt.Errorf("%w: a compressed frame is damaged or cut short", objstore.ErrChecksum)

// encodeFrame is Level.encodeFrame at the default level.
func encodeFrame(buf, content []byte) []byte { return DefaultLevel.encodeFrame(buf, content) }

// encodeFrame returns a header and the frame of content, in the memory of buf.
func (l Level) encodeFrame(buf, content []byte) []byte {
	out := append(buf[:0], make([]byte, frameHeaderBytes)...)
	out = l.appendZstd(out, content)
	putFrameHeader(out, nil, len(content))
	return out
}

// addFrameCRC returns the CRC-32C of the bytes that have crc, followed by frame. The frame's header has that of most of
// its bytes, so they are not read again.
func addFrameCRC(crc uint32, frame []byte) uint32 {
	head := Chunk{CRC32C: crc32.Update(crc, objstore.Castagnoli, frame[:12])}
	rest := Chunk{CRC32C: binary.BigEndian.Uint32(frame[8:]), Length: int32(len(frame) - 12)}
	return JoinedCRC([]Chunk{head, rest})
}

// putFrameHeader fills in the header at the start of out. The frame follows it in out, and goes on in rest.
func putFrameHeader(out []byte, rest []Chunk, contentBytes int) {
	copy(out, frameMagic)
	binary.BigEndian.PutUint32(out[12:], uint32(len(out)+int(SizeOf(rest))-frameHeaderBytes))
	binary.BigEndian.PutUint32(out[16:], uint32(contentBytes))
	crc := crc32.Checksum(out[12:], objstore.Castagnoli)
	binary.BigEndian.PutUint32(out[8:], extendCRC(crc, rest))
}

// frameSizes returns the size of the frame that data begins with, header included, and of its content.
func frameSizes(data []byte) (stored, content int, err error) {
	if len(data) < frameHeaderBytes || !bytes.HasPrefix(data, []byte(frameMagic)) {
		return 0, 0, errFrame
	}
	s, c := binary.BigEndian.Uint32(data[12:]), binary.BigEndian.Uint32(data[16:])
	if c == 0 || c > maxFrameBytes || s > c+maxFrameOverhead {
		return 0, 0, errFrame
	}
	return frameHeaderBytes + int(s), int(c), nil
}

// decodeFrame fills content from a frame, both of the sizes that frameSizes has given. It may overwrite
// the spare capacity of content.
func decodeFrame(content, frame []byte) error {
	if crc32.Checksum(frame[12:], objstore.Castagnoli) != binary.BigEndian.Uint32(frame[8:]) {
		return errFrame
	}
	var out []byte
	var err error
	yield.During(func() { out, err = decoder().DecodeAll(frame[frameHeaderBytes:], content[:0]) })
	if err != nil || len(out) != len(content) {
		return errFrame
	}
	copy(content, out) // free, unless the decoder has moved to another buffer
	return nil
}

// decodeFrames fills data with the first bytes of the content of frames.
func decodeFrames(data, frames []byte) error {
	for len(data) > 0 {
		stored, size, err := frameSizes(frames)
		if err != nil || stored > len(frames) {
			return errFrame
		}
		content := data
		if size > len(data) { // a fork ends in this frame
			content = make([]byte, size)
		}
		if err := decodeFrame(content[:size], frames[:stored]); err != nil {
			return err
		}
		data, frames = data[copy(data, content[:size]):], frames[stored:]
	}
	return nil
}
