package segment

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"

	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// Outside this package nobody has to know whether a .log object is compressed: it is read as a stream
// (GetLog), at positions (LogAt), or by chunks (DecodeChunk).

// GetLog reads the batches of a segment.
func GetLog(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (io.ReadCloser, error) {
	body, err := getObject(ctx, b, row)
	if err != nil {
		return nil, err
	}
	var batches io.Reader = &logStream{body: body}
	if IsPart(row) {
		batches = io.LimitReader(batches, row.LogBytes)
	}
	return struct {
		io.Reader
		io.Closer
	}{batches, body}, nil
}

// getObject reads a .log object as it is stored, at least as far as row has it.
func getObject(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (io.ReadCloser, error) {
	if IsPart(row) && row.Objects().StoredBytes == 0 {
		return b.Get(ctx, LogKey(row), 0, row.LogBytes)
	}
	return b.Get(ctx, LogKey(row), 0, -1)
}

// LogAt reads the first size bytes of the batches of a live segment. It is fast if it is read in order.
func LogAt(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, size int64) io.ReaderAt {
	object := &objstore.ObjectBytes{Ctx: ctx, Bucket: b, Key: LogKey(row), Size: size}
	if row.Objects().StoredBytes == 0 {
		return object
	}
	object.Size = row.ObjectBytes()
	return io.NewSectionReader(newDecompressor(object), 0, size)
}

// StoredRange returns where the .log object has chunk i.
func (b *Bundle) StoredRange(i int) (offset, length int64) {
	if b.StoredEnds == nil {
		return int64(b.Chunks[i].Position), int64(b.Chunks[i].Length)
	}
	if i > 0 {
		offset = b.StoredEnds[i-1]
	}
	return offset, b.StoredEnds[i] - offset
}

// DecodeChunk returns the checked batches of chunk i of b, which is the bundle of row, given the bytes
// of its StoredRange. They may share memory with these. Damage is objstore.ErrChecksum.
func DecodeChunk(b *Bundle, row *metadata.RemoteSegment, i int, stored []byte) (data []byte, err error) {
	if data = stored; b.StoredEnds != nil {
		data = make([]byte, b.Chunks[i].Length)
		err = decodeFrames(data, stored)
	}
	if err != nil || crc32.Checksum(data, objstore.Castagnoli) != b.Chunks[i].CRC32C {
		offset, length := b.StoredRange(i)
		return nil, &objstore.ObjectError{Op: "get", Key: LogKey(row),
			Err: fmt.Errorf("%w in [%d, %d)", objstore.ErrChecksum, offset, offset+length)}
	}
	return data, nil
}

// FetchChunk is DecodeChunk of what one GET brings.
func FetchChunk(ctx context.Context, bucket objstore.Bucket, b *Bundle, row *metadata.RemoteSegment,
	i int) ([]byte, error) {
	offset, length := b.StoredRange(i)
	stored, err := readRange(ctx, bucket, LogKey(row), offset, length)
	if err != nil {
		return nil, err
	}
	return DecodeChunk(b, row, i, stored)
}

// readRange returns the bytes that have arrived also with an error.
func readRange(ctx context.Context, b objstore.Bucket, key string, offset, length int64) ([]byte, error) {
	body, err := b.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()

	data := make([]byte, length)
	if n, err := io.ReadFull(body, data); err != nil {
		return data[:n], &objstore.ObjectError{Op: "get", Key: key, Err: err}
	}
	return data, nil
}
