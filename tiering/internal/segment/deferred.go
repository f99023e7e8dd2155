package segment

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"sort"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// An object whose compression is deferred has the compressed form, but only its first frame is compressed. That pays
// for the headers of the others, whose content is stored as it is. Compress writes no object that saves so little, so
// the sizes in a row tell the two apart, also after a restore.
const (
	// MinDeferredBytes is the size below which the requests of a rewrite cost more than compressing at once.
	MinDeferredBytes = 1 << 20
	// firstFrameShare is the part of a segment that is compressed, up to maxFrameBytes.
	firstFrameShare = 128
	// maxRawBytes is the limit of a zstd block. A raw frame has one block.
	maxRawBytes = 128 << 10
	// rawFrameMagic is zstd's magic number, and the descriptor of a single segment with a size of four bytes.
	rawFrameMagic = "\x28\xb5\x2f\xfd\xa0"
)

// IsDeferred reports whether the objects of row were written by DeferCompression.
func IsDeferred(row *metadata.RemoteSegment) bool {
	objects := row.Objects()
	return objects.StoredBytes > 0 && !pays(objects.StoredBytes, objects.LogBytes)
}

// DeferCompression is Compress without most of the work: it returns an object that IsDeferred, and reads from b.Log.
// If b is small, or its first bytes do not compress well, it returns nil and b stays as it is.
//
// It reads at most the first block. The checksums of the rest are joined from those that Build took, so bytes that
// have changed since fail the PUT, as those of an uncompressed object do.
func (b *Built) DeferCompression(ctx context.Context) (io.ReaderAt, error) {
	size := b.Segment.LogBytes
	if size < MinDeferredBytes {
		return nil, nil
	}

	first := make([]byte, min(size/firstFrameShare, maxFrameBytes, int64(b.units()[0].Length)))
	if err := readFullAt(b.Log, first, 0); err != nil {
		return nil, err
	}
	frame := encodeFrame(nil, first)
	if !pays(int64(len(frame)), int64(len(first))) {
		return nil, nil
	}

	// As in Compress, the checksum is taken of what readers will get.
	if err := decodeFrames(first, frame); err != nil {
		return nil, err
	}
	object := &deferredObject{log: b.Log, contentCRC: crc32.Checksum(first, objstore.Castagnoli)}
	object.add(frame, Chunk{})

	var ends []int64
	at, buf := commitlog.Position(len(first)), make([]byte, maxRawBytes)
	for _, c := range b.units() {
		for at < c.end() {
			raw, err := b.pieceAt(ctx, at, buf[:min(c.end().Sub(at), maxRawBytes)])
			if err != nil {
				return nil, err
			}
			object.add(rawFrameHeaders(raw), raw)
			at = raw.end()
		}
		ends = append(ends, object.size)
	}

	if object.contentCRC != b.Segment.LogCRC32C {
		return nil, ErrDamaged
	}
	if object.size > size { // no bundle may say that
		return nil, nil
	}
	b.setStored(ends, object.storedCRC)
	return object, nil
}

// pieceAt describes len(buf) bytes of b. It reads them into buf only if Build has not taken their checksum: behind the
// compressed frame, those of the first block are cut at other positions.
func (b *Built) pieceAt(ctx context.Context, at commitlog.Position, buf []byte) (Chunk, error) {
	piece := Chunk{Position: at, Length: int32(len(buf))}
	if crc, known := b.Sum.pieceCRC(piece); known {
		piece.CRC32C = crc
		return piece, nil
	}

	if err := cmp.Or(ctx.Err(), readFullAt(b.Log, buf, int64(at))); err != nil {
		return Chunk{}, err
	}
	piece.CRC32C = crc32.Checksum(buf, objstore.Castagnoli)
	return piece, nil
}

// rawFrameHeaders returns what stands before content in a frame that does not compress it.
func rawFrameHeaders(content Chunk) []byte {
	const lastRawBlock = 1 // the low three bits of a block's header, which has its size in the other 21
	block := content.Length<<3 | lastRawBlock

	out := append(make([]byte, frameHeaderBytes), rawFrameMagic...)
	out = binary.LittleEndian.AppendUint32(out, uint32(content.Length))
	out = append(out, byte(block), byte(block>>8), byte(block>>16))
	putFrameHeader(out, []Chunk{content}, int(content.Length))
	return out
}

// A deferredObject puts headers between the bytes of a segment, and so needs no scratch file.
type deferredObject struct {
	log                   io.ReaderAt
	frames                []deferredFrame
	size                  int64
	storedCRC, contentCRC uint32
}

// A deferredFrame is head, followed by bytes of the segment.
type deferredFrame struct {
	start, end int64 // in the object
	head       []byte
	position   int64 // in the segment
}

// add appends a frame. raw describes the bytes of the segment that follow head.
func (o *deferredObject) add(head []byte, raw Chunk) {
	end := o.size + int64(len(head)) + int64(raw.Length)
	o.frames = append(o.frames, deferredFrame{start: o.size, end: end, head: head, position: int64(raw.Position)})
	o.size = end

	o.storedCRC = crc32.Update(o.storedCRC, objstore.Castagnoli, head)
	o.storedCRC = extendCRC(o.storedCRC, []Chunk{raw})
	o.contentCRC = extendCRC(o.contentCRC, []Chunk{raw})
}

// ReadAt implements io.ReaderAt.
func (o *deferredObject) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		at := offset + int64(n)
		i := sort.Search(len(o.frames), func(i int) bool { return o.frames[i].end > at })
		if i == len(o.frames) {
			return n, io.EOF
		}

		frame := &o.frames[i]
		behindHead := at - frame.start - int64(len(frame.head))
		if behindHead < 0 {
			n += copy(p[n:], frame.head[at-frame.start:])
			continue
		}

		raw := p[n:][:min(int64(len(p)-n), frame.end-at)]
		if err := readFullAt(o.log, raw, frame.position+behindHead); err != nil {
			return n, err
		}
		n += len(raw)
	}
	return n, nil
}
