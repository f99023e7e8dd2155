package record

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// maxZstdEncoders bounds how many batches are compressed at a time. Each encoder keeps up to 10 MiB.
const maxZstdEncoders = 8

// Making an encoder costs more than compressing a batch. lz4 has pools of its own.
var (
	gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}
	zstdEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithLowerEncoderMem(true),
			zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxZstdEncoders)))
	})
)

// compress appends data to dst, compressed as Kafka's Java client does.
func compress(codec Codec, dst, data []byte) ([]byte, error) {
	buf := bytes.NewBuffer(dst)
	switch codec {
	case None:
		return append(dst, data...), nil
	case Gzip:
		w := gzipWriters.Get().(*gzip.Writer)
		defer gzipWriters.Put(w)
		w.Reset(buf)
		return compressThrough(w, buf, data)
	case Snappy:
		return appendXerial(dst, data), nil
	case LZ4:
		w := lz4.NewWriter(buf)
		if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)); err != nil {
			return nil, err
		}
		return compressThrough(w, buf, data)
	case Zstd:
		w, err := zstdEncoder()
		if err != nil {
			return nil, err
		}
		return w.EncodeAll(data, dst), nil
	}
	return nil, kafkaerr.New(kerr.UnsupportedCompressionType, "codec %d", codec)
}

// compressThrough returns what buf holds after w, which writes to it, has compressed data.
func compressThrough(w io.WriteCloser, buf *bytes.Buffer, data []byte) ([]byte, error) {
	if _, err := w.Write(data); err != nil {
		return nil, err
	}
	err := w.Close()
	return buf.Bytes(), err
}

// xerialBlock is the block size of Java's SnappyOutputStream, bytes before compression.
const xerialBlock = 32 << 10

func appendXerial(dst, data []byte) []byte {
	dst = append(dst, xerialHeader...)
	dst = binary.BigEndian.AppendUint32(dst, 1) // version
	dst = binary.BigEndian.AppendUint32(dst, 1) // compatible version
	for len(data) > 0 {
		n := min(len(data), xerialBlock)
		block := snappy.Encode(nil, data[:n])
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(block)))
		dst = append(dst, block...)
		data = data[n:]
	}
	return dst
}
