// Package testbatch makes record batches as a broker with other compression libraries would.
package testbatch

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"varve/commitlog/record"
)

// EachCodec runs f as a parallel subtest for each codec that compresses.
func EachCodec(t *testing.T, f func(t *testing.T, codec record.Codec)) {
	for codec := record.Gzip; codec <= record.Zstd; codec++ {
		t.Run(codec.String(), func(t *testing.T) {
			t.Parallel()
			f(t, codec)
		})
	}
}

// Build returns a batch with a compressible record for each key. Equal arguments give equal records.
func Build(codec record.Codec, timestamp int64, keys ...string) record.Batch {
	b := record.NewBuilder()
	b.Codec = codec
	rng := rand.New(rand.NewPCG(1, 2))
	for _, key := range keys {
		var value []byte
		for range 200 {
			value = fmt.Appendf(value, `{"id": %d, "path": "/shop/item/%d"}`, rng.IntN(1e6), rng.IntN(50))
		}
		b.Add(timestamp, []byte(key), value)
	}
	return b.Build()
}

// Recompress returns batches with those that lack records compressed at another level than brokers
// use. It fails the test unless that changes their sizes.
func Recompress(t testing.TB, batches []byte) (out []byte) {
	t.Helper()
	for b, rest, err := record.Split(batches); err == nil; b, rest, err = record.Split(rest) {
		if b.Codec() != record.None && b.Count() <= b.LastOffsetDelta() {
			records, err := recompress(b.Codec(), b.Records())
			if err != nil || len(records) == len(b.Records()) {
				t.Fatalf("recompressing %d bytes of %v gives %d: %v", len(b.Records()), b.Codec(), len(records), err)
			}
			b = slices.Concat(b[:record.HeaderSize], records)
			binary.BigEndian.PutUint32(b[8:], uint32(len(b)-record.LogOverhead))
			binary.BigEndian.PutUint32(b[record.ChecksummedFrom-4:],
				crc32.Checksum(b[record.ChecksummedFrom:], crc32.MakeTable(crc32.Castagnoli)))
		}
		out = append(out, b...)
	}
	return out
}

func recompress(codec record.Codec, data []byte) (_ []byte, err error) {
	var out bytes.Buffer
	var r io.Reader
	var w io.WriteCloser
	switch in := bytes.NewReader(data); codec {
	case record.Gzip:
		if r, err = gzip.NewReader(in); err == nil {
			w, err = gzip.NewWriterLevel(&out, gzip.BestSpeed)
		}
	case record.LZ4:
		encoder := lz4.NewWriter(&out)
		r, w = lz4.NewReader(in), encoder
		err = encoder.Apply(lz4.CompressionLevelOption(lz4.Level9), lz4.BlockSizeOption(lz4.Block64Kb))
	case record.Zstd:
		if r, err = zstd.NewReader(in, zstd.WithDecoderConcurrency(1)); err == nil {
			w, err = zstd.NewWriter(&out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
		}
	default:
		plain, err := xerial.Decode(data)
		return s2.EncodeSnappyBest(nil, plain), err
	}
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err == nil {
		_, err = w.Write(data)
	}
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), err
}
