package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// decoder is one pooled decompressor.
type decoder interface {
	io.Reader
	release() // gives it back to its pool
}

// openDecoder returns a decoder of data.
func openDecoder(codec Codec, data []byte, maxBytes int64) (decoder, error) {
	switch codec {
	case Gzip:
		d := gzipPool.Get().(*gzipDecoder)
		d.src.Reset(data)
		if err := d.z.Reset(&d.src); err != nil {
			d.release()
			return nil, decodeError(err, maxBytes)
		}
		return d, nil
	case Snappy:
		d := snappyPool.Get().(*snappyDecoder)
		d.reset(data, maxBytes)
		return d, nil
	case LZ4:
		d := lz4Pool.Get().(*lz4Decoder)
		d.src.Reset(data)
		d.z.Reset(&d.src)
		return d, nil
	case Zstd:
		return openZstd(data, maxBytes)
	}
	return nil, kafkaerr.New(kerr.UnsupportedCompressionType, "codec %d", codec)
}

// DecoderBytes estimates from above how much memory Skim takes for b.
func (b Batch) DecoderBytes() int64 {
	const (
		tables   = 256 << 10 // of any decoder, with the stream's buffer
		lz4Block = 4 << 20   // the largest, which a reader holds compressed and decompressed
	)
	switch b.Codec() {
	case None:
		return 0
	case Snappy:
		return tables + snappyExpansion*int64(len(b))
	case LZ4:
		return tables + 2*lz4Block
	case Zstd:
		var h zstd.Header
		if h.Decode(b.Records()) == nil && hasLargeWindow(&h) {
			return tables + 2*wholeBytes
		}
		return tables + zstdWindow
	}
	return tables
}

func decodeError(err error, maxBytes int64) error {
	if errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return tooLarge(maxBytes)
	}
	if k := (*kerr.Error)(nil); errors.As(err, &k) {
		return err
	}
	return kafkaerr.New(kerr.CorruptMessage, "decompressing: %w", err)
}

type gzipDecoder struct {
	src bytes.Reader
	z   gzip.Reader
}

var gzipPool = sync.Pool{New: func() any { return new(gzipDecoder) }}

// Read decompresses as io.Reader.
func (d *gzipDecoder) Read(p []byte) (int, error) { return d.z.Read(p) }

func (d *gzipDecoder) release() {
	d.src.Reset(nil)
	gzipPool.Put(d)
}

type lz4Decoder struct {
	src bytes.Reader
	z   *lz4.Reader
}

var lz4Pool = sync.Pool{New: func() any { return &lz4Decoder{z: lz4.NewReader(nil)} }}

// Read decompresses as io.Reader.
func (d *lz4Decoder) Read(p []byte) (int, error) { return d.z.Read(p) }

func (d *lz4Decoder) release() {
	d.src.Reset(nil)
	d.z.Reset(&d.src)
	lz4Pool.Put(d)
}

const (
	// zstdWindow is the largest window that a pooled stream decoder allocates. A frame may ask for
	// up to 128 MiB in six bytes (Java's producer does, from level 20 on); such frames are decoded
	// whole, where memory follows the output.
	zstdWindow = 8 << 20
	// wholeBytes bounds the output of such a frame, and wholeFrames how many exist at a time.
	wholeBytes, wholeFrames = 32 << 20, 4
	// zstdBlock is the most that a block decompresses to (RFC 8878, 3.1.1.2.4).
	zstdBlock = 128 << 10
)

type zstdDecoder struct {
	src bytes.Reader
	z   *zstd.Decoder
}

var zstdPool = sync.Pool{New: func() any {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(zstdWindow))
	if err != nil {
		panic(err) // the options are constants
	}
	return &zstdDecoder{z: z}
}}

func hasLargeWindow(h *zstd.Header) bool {
	return h.WindowSize > zstdWindow || h.SingleSegment && h.FrameContentSize > zstdWindow
}

func openZstd(data []byte, maxBytes int64) (decoder, error) {
	var h zstd.Header
	if err := h.Decode(data); err != nil {
		return nil, decodeError(err, maxBytes)
	}

	// A decoder keeps the memory of its window when it goes back to the pool. A frame that wants
	// more gets a decoder of its own.
	if hasLargeWindow(&h) {
		return decodeWhole(data, min(maxBytes, wholeBytes))
	}

	d := zstdPool.Get().(*zstdDecoder)
	d.src.Reset(data)
	if err := d.z.Reset(&d.src); err != nil {
		d.release()
		return nil, decodeError(err, maxBytes)
	}
	return d, nil
}

// Read decompresses as io.Reader.
func (d *zstdDecoder) Read(p []byte) (int, error) {
	return d.z.Read(p)
}

func (d *zstdDecoder) release() {
	d.src.Reset(nil)
	_ = d.z.Reset(nil) // releases the source; cannot fail without one
	zstdPool.Put(d)
}

// wholeSlots has an element for each frame that is held whole. A walk that waits for one holds
// none: visitors do not walk.
var wholeSlots = make(chan struct{}, wholeFrames)

// decodeWhole decodes a frame with a large window in one go.
func decodeWhole(data []byte, maxBytes int64) (decoder, error) {
	wholeSlots <- struct{}{}
	out, err := decodeAll(data, maxBytes)
	if err != nil {
		<-wholeSlots
		return nil, decodeError(err, maxBytes)
	}
	return &wholeDecoder{*bytes.NewReader(out)}, nil
}

// decodeAll tries larger and larger buffers: a limit of the decoder's own would also refuse windows
// that are larger than the output.
func decodeAll(data []byte, maxBytes int64) ([]byte, error) {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxWindow(128<<20))
	if err != nil {
		return nil, err
	}
	defer z.Close()

	// The buffer grows with what comes out, because a frame may claim any size.
	for size := min(1<<20, maxBytes); ; size = min(4*size, maxBytes) {
		out, err := z.DecodeAll(data, make([]byte, 0, size+zstdBlock))
		// A block that does not fit may be reported as damage. With room for one more, that happens
		// only behind size.
		outgrown := errors.Is(err, zstd.ErrDecoderSizeExceeded) || int64(len(out)) > size
		switch {
		case !outgrown:
			return out, err
		case size == maxBytes:
			return nil, zstd.ErrDecoderSizeExceeded
		}
	}
}

type wholeDecoder struct{ bytes.Reader }

func (d *wholeDecoder) release() {
	d.Reset(nil)
	<-wholeSlots
}

// xerialHeader starts the frames of Java's SnappyOutputStream; version and compatible version (4
// bytes each) follow.
var xerialHeader = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const xerialHeaderSize = 16

// snappyExpansion bounds how an honest block grows: by 64 bytes for each 3-byte copy.
const snappyExpansion = 22

// snappyDecoder reads xerial frames, as Java and librdkafka write them, or one bare block, as some
// clients do.
type snappyDecoder struct {
	data     []byte // compressed bytes not yet read
	framed   bool
	block    []byte // the decoded block, pooled with the decoder
	pos      int    // read up to here
	maxBytes int64
}

var snappyPool = sync.Pool{New: func() any { return new(snappyDecoder) }}

func (d *snappyDecoder) reset(data []byte, maxBytes int64) {
	d.data = data
	d.block = d.block[:0]
	d.pos = 0
	d.maxBytes = maxBytes
	d.framed = len(data) >= xerialHeaderSize && bytes.HasPrefix(data, xerialHeader)
	if d.framed {
		d.data = data[xerialHeaderSize:]
	}
}

func (d *snappyDecoder) release() {
	d.data = nil
	if cap(d.block) <= retainedLimit {
		snappyPool.Put(d)
	}
}

// Read decompresses as io.Reader.
func (d *snappyDecoder) Read(p []byte) (int, error) {
	for d.pos == len(d.block) {
		if len(d.data) == 0 {
			return 0, io.EOF
		}
		if err := d.nextBlock(); err != nil {
			return 0, err
		}
	}
	n := copy(p, d.block[d.pos:])
	d.pos += n
	return n, nil
}

func (d *snappyDecoder) nextBlock() error {
	src := d.data
	if d.framed {
		if len(src) < 4 {
			return kafkaerr.New(kerr.CorruptMessage, "snappy frame cut short")
		}
		n := binary.BigEndian.Uint32(src)
		if uint64(n) > uint64(len(src)-4) {
			return kafkaerr.New(kerr.CorruptMessage, "snappy block of %d bytes in %d", n, len(src)-4)
		}
		src = src[4 : 4+n]
		d.data = d.data[4+n:]
	} else {
		d.data = nil
	}

	// The sender may claim any length, and Decode would allocate it.
	size, err := s2.DecodedLen(src)
	if err != nil {
		return err
	}
	if int64(size) > d.maxBytes {
		return tooLarge(d.maxBytes)
	}
	if size > snappyExpansion*len(src)+64 {
		return kafkaerr.New(kerr.CorruptMessage, "snappy block of %d bytes claims %d", len(src), size)
	}

	d.block, err = s2.Decode(d.block[:cap(d.block)], src)
	d.pos = 0
	return err
}
