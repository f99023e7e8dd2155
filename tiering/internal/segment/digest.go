package segment

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// isRecompressed reports whether each replica has compressed a batch itself, in an erasure or in
// compaction. Encoders differ by version and platform, so its copies may differ. It reads the header.
func isRecompressed(b record.Batch) bool {
	return b.Codec() != record.None && (b.Count() <= b.LastOffsetDelta() || b.DeleteHorizon())
}

// NeedsDigest reports whether replicas may have the records of b in other bytes.
func NeedsDigest(b *Built) bool { return b.Sum.recompressed }

// Digest returns a hash of the first size bytes of log that does not depend on who has recompressed
// batches in them. It is a stored format: see docs/internals/format/segment-object.md. Damage is ErrDamaged.
func Digest(log io.ReaderAt, size int64) ([]byte, error) {
	d := digester{sum: sha256.New()}
	err := readBatches(io.NewSectionReader(log, 0, size), "local copy", d.add)
	return d.sum.Sum(nil), err
}

// FetchDigest returns the Digest of a live segment in the bucket, which it reads and checks.
func FetchDigest(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) ([]byte, error) {
	d := digester{sum: sha256.New()}
	err := EachBatch(ctx, b, row, d.add)
	return d.sum.Sum(nil), err
}

type digester struct {
	sum hash.Hash
	buf []byte
}

func (d *digester) add(b record.Batch) error {
	if !isRecompressed(b) {
		d.sum.Write(b)
		return nil
	}

	// The codec goes too: record.Filter falls back to Snappy depending on the compressed size.
	header := [record.HeaderSize]byte(b)
	clear(header[8:record.LogOverhead])                              // length
	clear(header[record.ChecksummedFrom-4 : record.ChecksummedFrom]) // CRC
	header[record.ChecksummedFrom+1] &^= byte(b.Codec())
	d.sum.Write(header[:])

	// An imported batch may not decode. No broker can rewrite it, and it must not hold up uploads.
	if b.Walk(0, d.addRecord) != nil {
		d.sum.Write(b)
	}
	return nil
}

func (d *digester) addRecord(r *record.Record) error {
	fields := [...][]byte{r.Key, r.Value, r.Headers}
	d.buf = d.buf[:0]
	for _, n := range [...]int64{int64(r.Attributes), r.TimestampDelta, int64(r.OffsetDelta), nullableLen(r.Key),
		nullableLen(r.Value), int64(r.HeaderCount)} {
		d.buf = binary.AppendVarint(d.buf, n)
	}
	d.sum.Write(d.buf)
	for _, field := range fields {
		d.sum.Write(field)
	}
	return nil
}

func nullableLen(b []byte) int64 {
	if b == nil {
		return -1
	}
	return int64(len(b))
}
