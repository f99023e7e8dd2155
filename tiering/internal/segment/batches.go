package segment

import (
	"bufio"
	"bytes"
	"context"
	"io"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// EachBatch calls f with every batch of a segment in the bucket. It checks each batch before, and
// at the end all bytes if the row has their checksum. b is valid until f returns.
func EachBatch(ctx context.Context, bucket objstore.Bucket, row *metadata.RemoteSegment,
	f func(b record.Batch) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, err := GetLog(ctx, bucket, row)
	if err != nil {
		return err
	}
	body = objstore.Lively(body, objstore.DefaultSilence, cancel)
	defer func() { _ = body.Close() }()

	// The row of an upload that was never committed has neither size nor checksum.
	var all io.Reader = body
	if row.LogBytes > 0 {
		all = &objstore.CheckedReader{R: body, Want: row.LogCRC32C, Key: LogKey(row)}
	}
	return readBatches(all, LogKey(row), f)
}

// ReadBatches calls f with every batch in the body of the object with this key, in either form.
func ReadBatches(body io.Reader, key string, f func(b record.Batch) error) error {
	return readBatches(&logStream{body: body}, key, f)
}

func readBatches(body io.Reader, key string, f func(b record.Batch) error) error {
	in := bufio.NewReaderSize(body, 256<<10)
	var buf bytes.Buffer
	for {
		b, err := readBatch(in, &buf)
		if err != nil {
			return &objstore.ObjectError{Op: "get", Key: key, Err: err}
		}
		if b == nil {
			return nil
		}
		if err := f(b); err != nil {
			return err
		}
	}
}

// readBatch reads the next batch into buf and checks it. It returns nil where the batches end.
//
//nolint:errorlint // a wrapped io.EOF is a connection that broke, not the end of the object
func readBatch(in io.Reader, buf *bytes.Buffer) (record.Batch, error) {
	buf.Reset()
	n, err := io.CopyN(buf, in, record.HeaderSize)
	if n == 0 && err == io.EOF {
		return nil, nil
	}

	// The buffer grows with what comes, so a damaged length takes no more memory than the segment.
	if err == nil {
		_, err = io.CopyN(buf, in, record.Batch(buf.Bytes()).Size()-record.HeaderSize)
	}
	b := record.Batch(buf.Bytes())
	if err == io.EOF || err == nil && (b.Size() != int64(len(b)) || !b.CheckCRC()) {
		return nil, ErrDamaged
	}
	return b, err
}

// FindBatch returns the position of the first batch that ends at or behind offset; len(data)
// without one.
func FindBatch(data []byte, offset int64) int {
	for at := 0; at < len(data); {
		b, _, err := record.Split(data[at:])
		if err != nil {
			break
		}
		if b.LastOffset() >= offset {
			return at
		}
		at += len(b)
	}
	return len(data)
}

// NewestOfBatches returns the greatest timestamp in data as Summarize finds it: -1 without records.
func NewestOfBatches(data []byte) int64 {
	newest := int64(-1)
	for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
		if b.Count() > 0 {
			newest = max(newest, b.MaxTimestamp())
		}
	}
	return newest
}
