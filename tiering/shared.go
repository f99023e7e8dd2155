package tiering

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
)

// A segment of a fork shares the objects of a segment of another topic (RemoteSegment.Shares). Its
// row says what it has of them: all bytes, or the first ones up to the end of a batch (a part).
//
// The chunks of a part are those of the object, but the last one may be shorter. No bundle
// describes that one: its length and its checksum follow from the row (see firstChunks). So nobody
// who reads a part gets a byte that lies behind it.

// isPart reports whether a segment has only the beginning of its object. It may have all bytes, and
// lack only offsets whose records compaction has removed.
func isPart(row *metadata.RemoteSegment) bool {
	return row.LogBytes < row.Objects().LogBytes || row.EndOffset < row.Objects().EndOffset
}

// of returns what row has of the bundle b, which describes its objects. The local indexes, and the
// state of producers, are those at the end of the object: a part has none.
func (b *Bundle) of(row *metadata.RemoteSegment) (*Bundle, error) {
	if !isPart(row) {
		return b, nil
	}

	chunks, err := firstChunks(b.Chunks, row)
	if err != nil {
		return nil, brokenIdx(row, err)
	}
	return &Bundle{ClusterID: b.ClusterID, Topic: b.Topic, Segment: b.Segment, Chunks: chunks,
		TxnIndex:     commitlog.AbortedBelow(b.TxnIndex, row.EndOffset),
		LeaderEpochs: below(b.LeaderEpochs, row.EndOffset), mayLackOpen: true}, nil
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
	last.CRC32C = joinedCRC(chunks) ^ part.LogCRC32C
	return chunks, nil
}

// endsPart reports whether chunk i of b, which is the bundle of row, is the last one of a part.
func (b *Bundle) endsPart(row *metadata.RemoteSegment, i int) bool {
	return i == len(b.Chunks)-1 && isPart(row)
}

// keyOf returns the name in the caches of chunk i of b, which is the bundle of row. All who share a
// chunk use the same name. The last one of a part has its own, for it may have fewer bytes.
func (b *Bundle) keyOf(row *metadata.RemoteSegment, i int) chunkKey {
	if b.endsPart(row, i) {
		return chunkKey{Segment: row.ID, Chunk: i}
	}
	return chunkKey{Segment: row.Objects().ID, Chunk: i}
}

// describes reports whether b, which is the bundle of row, has the chunks that were found in its
// bytes.
func (b *Bundle) describes(row *metadata.RemoteSegment, found []Chunk) bool {
	listed := b.Chunks
	if n := len(found) - 1; n >= 0 && b.endsPart(row, n) {
		listed = slices.Clone(listed)
		listed[n].MaxTimestamp = min(listed[n].MaxTimestamp, found[n].MaxTimestamp)
	}
	return slices.Equal(listed, found)
}

// settleTime gives the last chunk of a part its exact MaxTimestamp, for which it reads that chunk.
// b is the bundle of row, and may then be stored for an object that has only the bytes of row.
func (b *Bundle) settleTime(ctx context.Context, bucket Bucket, row *metadata.RemoteSegment) error {
	if !isPart(row) {
		return nil
	}
	last := &b.Chunks[len(b.Chunks)-1]
	body, err := bucket.Get(ctx, LogKey(row), int64(last.Position), int64(last.Length))
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read only

	data := make([]byte, last.Length)
	if _, err := io.ReadFull(body, data); err != nil {
		return &ObjectError{"get", LogKey(row), err}
	}
	if crc32.Checksum(data, castagnoli) != last.CRC32C {
		return &ObjectError{"get", LogKey(row), ErrChecksum}
	}
	last.MaxTimestamp = newestOfBatches(data)
	return nil
}

// newestOfChunk returns the greatest timestamp in chunk i of p's segment. It has to read the last
// chunk of a part for that.
func (r *Reader) newestOfChunk(ctx context.Context, p place, i int) (int64, error) {
	if !p.table.endsPart(p.row(), i) {
		return p.table.Chunks[i].MaxTimestamp, nil
	}
	p.chunk = i
	data, err := await(ctx, func() ([]byte, <-chan struct{}, error) { return r.chunk(p) })
	r.chunks.finished(p.key())
	return newestOfBatches(data), err
}

// newestOfBatches returns the greatest timestamp in data as Summarize finds it: -1 without records.
func newestOfBatches(data []byte) int64 {
	newest := int64(-1)
	for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
		if b.Count() > 0 {
			newest = max(newest, b.MaxTimestamp())
		}
	}
	return newest
}

// below returns the history of the records below offset end.
func below(epochs []commitlog.EpochEntry, end int64) []commitlog.EpochEntry {
	n := slices.IndexFunc(epochs, func(e commitlog.EpochEntry) bool { return e.StartOffset >= end })
	if n < 0 {
		return epochs
	}
	return epochs[:n]
}

// getLog reads the bytes of a live segment.
func getLog(ctx context.Context, b Bucket, row *metadata.RemoteSegment) (io.ReadCloser, error) {
	if isPart(row) {
		return b.Get(ctx, LogKey(row), 0, row.LogBytes)
	}
	return b.Get(ctx, LogKey(row), 0, -1)
}

// producersOf returns the producer state with which a log goes on behind row. A fork knows no
// producers: what they sent to the other topic says nothing of what they send to this one.
func producersOf(row *metadata.RemoteSegment, b *Bundle) []byte {
	if row.Shares != nil {
		return nil
	}
	return b.Producers
}

// producersBehind returns a producer snapshot at the end of rows. It lists every transaction that
// is open there and has records in rows. nil: nothing is known of any.
//
// It goes back to the last segment whose bundle lists all open transactions, and reads the bytes of
// the segments behind that one. Mostly there are none.
func producersBehind(ctx context.Context, b Bucket, rows []metadata.RemoteSegment) ([]byte, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	row := &rows[len(rows)-1]
	state, err := fetchState(ctx, b, row)
	if err != nil {
		return nil, err
	}
	if !state.mayLackOpen {
		return state.Producers, nil
	}

	before, err := producersBehind(ctx, b, rows[:len(rows)-1])
	if err != nil {
		return nil, err
	}
	return producersAfter(ctx, b, row, row.LogBytes, before)
}

// producersAfter returns the producer snapshot behind the first size bytes of a segment. before is
// that where the segment begins.
func producersAfter(ctx context.Context, b Bucket, row *metadata.RemoteSegment, size int64, before []byte) ([]byte,
	error) {
	log := &objectBytes{ctx: ctx, bucket: b, key: LogKey(row), size: size}
	x, err := commitlog.MakeIndexes(log, size, row.BaseOffset, before, size)
	if err != nil {
		return nil, &ObjectError{"get", LogKey(row), err}
	}
	return x.ProducerSnapshot, nil
}
