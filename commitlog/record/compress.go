package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/cpu"
	"varve/internal/protocol/kafkaerr"
)

// maxZstdEncoders bounds how many batches are compressed at a time. Each encoder keeps up to 10 MiB.
const maxZstdEncoders = 8

// Making an encoder costs more than compressing a batch. lz4 has pools of its own.
var (
	gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}
	zstdEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithLowerEncoderMem(true),
			zstd.WithEncoderConcurrency(min(cpu.Cores(), maxZstdEncoders)))
	})
)

// compress appends data to dst, compressed as Kafka's Java client does.
func compress(codec Codec, dst, data []byte) ([]byte, error) {
	switch codec {
	case None:
		return append(dst, data...), nil
	case Zstd:
		w, err := zstdEncoder()
		if err != nil {
			return nil, err
		}
		return w.EncodeAll(data, dst), nil
	}
	return compressStream(codec, dst, bytes.NewReader(data))
}

// compressStream is compress for data that is not held. codec is not None.
func compressStream(codec Codec, dst []byte, data io.Reader) (_ []byte, err error) {
	buf := bytes.NewBuffer(dst)
	var w io.WriteCloser
	switch codec {
	case Gzip:
		z := gzipWriters.Get().(*gzip.Writer)
		defer gzipWriters.Put(z)
		z.Reset(buf)
		w = z
	case Snappy:
		w = newXerialWriter(buf)
	case LZ4:
		z := lz4.NewWriter(buf)
		w, err = z, z.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false))
	case Zstd:
		w, err = zstd.NewWriter(buf, zstd.WithLowerEncoderMem(true), zstd.WithEncoderConcurrency(1))
	default:
		err = kafkaerr.New(kerr.UnsupportedCompressionType, "codec %d", codec)
	}
	if err != nil {
		return nil, err
	}

	// The first Write begins a frame even if there is no data.
	if _, err = w.Write(nil); err == nil {
		_, err = io.Copy(w, data)
	}
	err = errors.Join(err, w.Close())
	return buf.Bytes(), err
}

// xerialBlock is the block size of Java's SnappyOutputStream, bytes before compression.
const xerialBlock = 32 << 10

type xerialWriter struct{ out *bytes.Buffer }

func newXerialWriter(out *bytes.Buffer) xerialWriter {
	out.Write(xerialHeader)
	out.Write([]byte{0, 0, 0, 1, 0, 0, 0, 1}) // version and compatible version
	return xerialWriter{out}
}

func (w xerialWriter) Write(data []byte) (int, error) {
	for plain := range slices.Chunk(data, xerialBlock) {
		block := snappy.Encode(nil, plain)
		w.out.Write(append(binary.BigEndian.AppendUint32(w.out.AvailableBuffer(), uint32(len(block))), block...))
	}
	return len(data), nil
}

func (xerialWriter) Close() error { return nil }
