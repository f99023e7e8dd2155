package record

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
)

// Rewrite returns a new batch with the same producer fields and records, compressed with codec
// (compression.type other than producer). Offsets become 0..n-1 from the base offset and the max
// timestamp that of the records, as Kafka does. The errors are those of Walk, of b and of the new
// batch: if codec makes it so small that nobody would read it, that is MESSAGE_TOO_LARGE.
func Rewrite(b Batch, codec Codec) (Batch, error) {
	if codec < None || codec > Zstd {
		return nil, kafkaerr.New(kerr.UnsupportedCompressionType, "codec %d", codec)
	}

	out := rewriter(b)
	out.Codec = codec
	out.deleteHorizon = false
	err := b.Walk(0, func(r *Record) error {
		r.OffsetDelta = out.count
		out.add(r)
		return nil
	})
	if err != nil {
		return nil, err
	}

	// With LogAppendTime the header's timestamp counts, and not those of the records.
	if b.LogAppendTime() {
		out.maxTime = b.MaxTimestamp()
	}
	built := out.Build()
	if out.outgrows(built) {
		return nil, tooLarge(built.bound())
	}
	return built, nil
}

// outgrows reports whether built, which b has made, decompresses to more than readers allow a batch
// of its size.
func (b *Builder) outgrows(built Batch) bool {
	return b.Codec != None && int64(len(b.records)) > built.bound()
}

// compress appends data to dst, compressed as Kafka's Java client does.
func compress(codec Codec, dst, data []byte) ([]byte, error) {
	buf := bytes.NewBuffer(dst)
	switch codec {
	case None:
		return append(dst, data...), nil
	case Gzip:
		return compressThrough(gzip.NewWriter(buf), buf, data)
	case Snappy:
		return appendXerial(dst, data), nil
	case LZ4:
		w := lz4.NewWriter(buf)
		if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)); err != nil {
			return nil, err
		}
		return compressThrough(w, buf, data)
	case Zstd:
		w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedDefault))
		if err != nil {
			return nil, err
		}
		defer func() { _ = w.Close() }() // it has no destination: nothing to lose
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
