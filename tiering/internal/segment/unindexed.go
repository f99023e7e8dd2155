package segment

import (
	"context"
	"io"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// When the bucket has lost the index of a live segment, the segment's bytes still tell what it
// takes to read it, and whose history they are. All of them have to be read for that. They do not
// tell which transactions were aborted, nor what producers did before.

// inOrder lets a stream be read as an io.ReaderAt of which each read begins where the last one
// ended.
type inOrder struct{ io.Reader }

func (s inOrder) ReadAt(p []byte, _ int64) (n int, err error) {
	// With io.ReadFull, an object that is too short would look like a connection that broke.
	for n < len(p) && err == nil {
		var more int
		more, err = s.Read(p[n:])
		n += more
	}
	return n, err
}

// summarizeObject is summarize for the .log object of a live segment, in either form.
func summarizeObject(body io.Reader, row *metadata.RemoteSegment, visit func(record.Batch)) (Summary, error) {
	segment := commitlog.SegmentInfo{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: row.LogBytes}
	log := &logStream{body: body}
	s, err := summarize(inOrder{log}, segment, nil, visit)
	if err == nil && s.CRC32C != row.LogCRC32C {
		err = objstore.ErrChecksum
	}
	if err != nil {
		return Summary{}, &objstore.ObjectError{Op: "get", Key: LogKey(row), Err: err}
	}
	s.StoredEnds = log.storedEnds(s.Chunks)
	s.blockEnds = log.storedEnds(s.blocks)
	return s, nil
}

// SummarizeBytes reads the bytes of a live segment in the bucket.
func SummarizeBytes(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (Summary, error) {
	return summarizeBytes(ctx, b, row, nil)
}

func summarizeBytes(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	visit func(record.Batch)) (Summary, error) {
	body, err := getObject(ctx, b, row)
	if err != nil {
		return Summary{}, err
	}
	defer func() { _ = body.Close() }()
	return summarizeObject(body, row, visit)
}
