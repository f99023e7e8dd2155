package segment

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// A segment of a fork shares the objects of a segment of another topic (RemoteSegment.Shares). Its
// row says what it has of them: all bytes, or the first ones up to the end of a batch (a part).
//
// The chunks of a part are those of the object, but the last one may be shorter. No bundle
// describes that one: its length and its checksum follow from the row (see firstChunks). So nobody
// who reads a part gets a byte that lies behind it.

// IsPart reports whether a segment has only the beginning of its object. It may have all bytes, and
// lack only offsets whose records compaction has removed.
func IsPart(row *metadata.RemoteSegment) bool {
	return row.LogBytes < row.Objects().LogBytes || row.EndOffset < row.Objects().EndOffset
}

// of returns what row has of the bundle b, which describes its objects. The local indexes, and the
// state of producers, are those at the end of the object: a part has none, and no blocks.
func (b *Bundle) of(row *metadata.RemoteSegment) (*Bundle, error) {
	if !IsPart(row) {
		return b, nil
	}

	chunks, err := firstChunks(b.Chunks, row)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}
	return &Bundle{ClusterID: b.ClusterID, Topic: b.Topic, Segment: b.Segment, Chunks: chunks,
		StoredEnds: b.StoredEnds[:min(len(b.StoredEnds), len(chunks))], StoredCRC32C: b.StoredCRC32C,
		TxnIndex:     commitlog.AbortedBelow(b.TxnIndex, row.EndOffset),
		LeaderEpochs: EpochsBelow(b.LeaderEpochs, row.EndOffset), MayLackOpen: true}, nil
}

// firstChunks returns the chunks of a part, given all of its object. The MaxTimestamp of the last
// one is only an upper bound: the record of that time may lie behind the part, or in another chunk.
func firstChunks(all []Chunk, part *metadata.RemoteSegment) ([]Chunk, error) {
	end := commitlog.Position(part.LogBytes)
	n := slices.IndexFunc(all, func(c Chunk) bool { return c.end() >= end })
	if n < 0 || end <= 0 || all[n].FirstOffset >= part.EndOffset {
		return nil, fmt.Errorf("%w: no chunk has the batch that ends at %d, with offset %d", ErrDisagree, end,
			part.EndOffset-1)
	}
	if all[n].end() == end {
		return all[:n+1], nil
	}

	chunks := slices.Clone(all[:n+1])
	last := &chunks[n]
	last.Length = int32(end - last.Position)
	last.MaxTimestamp = min(last.MaxTimestamp, part.MaxTimestamp)

	// The checksum of the last chunk is the last term of that of all bytes, which the row has.
	last.CRC32C = 0
	last.CRC32C = JoinedCRC(chunks) ^ part.LogCRC32C
	return chunks, nil
}

// EndsPart reports whether chunk i of b, which is the bundle of row, is the last one of a part.
func EndsPart(b *Bundle, row *metadata.RemoteSegment, i int) bool {
	return i == len(b.Chunks)-1 && IsPart(row)
}

// describes reports whether b, which is the bundle of row, has the chunks that were found in its
// bytes.
func (b *Bundle) describes(row *metadata.RemoteSegment, s Summary) bool {
	listed, ends, found := b.Chunks, slices.Clone(b.StoredEnds), s.Chunks
	if n := len(found) - 1; n >= 0 && EndsPart(b, row, n) {
		listed = slices.Clone(listed)
		listed[n].MaxTimestamp = min(listed[n].MaxTimestamp, found[n].MaxTimestamp)
		if ends != nil && s.StoredEnds != nil { // the part may need only the first frames of that chunk
			ends[n] = min(ends[n], s.StoredEnds[n])
		}
	}
	return slices.Equal(listed, found) && slices.Equal(ends, s.StoredEnds) && b.hasBlocksOf(s)
}

// SettleTime gives the last chunk of a part its exact MaxTimestamp, for which it reads that chunk.
// b is the bundle of row, and may then be stored for an object that has only the bytes of row.
func SettleTime(ctx context.Context, b *Bundle, bucket objstore.Bucket, row *metadata.RemoteSegment) error {
	if !IsPart(row) {
		return nil
	}
	last := len(b.Chunks) - 1
	data, err := FetchChunk(ctx, bucket, b, row, last)
	if err == nil {
		b.Chunks[last].MaxTimestamp = NewestOfBatches(data)
	}
	return err
}

// ProducersOf returns the producer state with which a log goes on behind row. A fork knows no
// producers: what they sent to the other topic says nothing of what they send to this one.
func ProducersOf(row *metadata.RemoteSegment, b *Bundle) []byte {
	if row.Shares != nil {
		return nil
	}
	return b.Producers
}

// ProducersAfter returns the producer snapshot behind the first size bytes of a segment. before is
// that where the segment begins.
func ProducersAfter(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, size int64,
	before []byte) ([]byte, error) {
	log := &watchedReader{r: LogAt(ctx, b, row, size)}
	x, err := commitlog.MakeIndexes(log, size, row.BaseOffset, before, size)
	if err != nil {
		return nil, &objstore.ObjectError{Op: "get", Key: LogKey(row), Err: cmp.Or(log.failed, err)}
	}
	return x.ProducerSnapshot, nil
}

// A watchedReader keeps the error of a failed read. commitlog takes a wrapped io.EOF for the end of a file, and would
// report a broken connection as a damaged batch.
type watchedReader struct {
	r      io.ReaderAt
	failed error
}

// ReadAt takes only a bare io.EOF for the end of the object.
func (w *watchedReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := w.r.ReadAt(p, offset)
	if err != nil && err != io.EOF {
		w.failed = err
	}
	return n, err
}
