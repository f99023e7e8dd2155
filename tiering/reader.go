package tiering

import (
	"context"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/reader"
)

// ReaderConfig configures a Reader.
type ReaderConfig = reader.Config

// Reader reads live segments back, and implements fetch.RemoteReader. It is safe for concurrent use.
// Close comes after the last call.
type Reader struct{ reader *reader.Reader }

// NewReader returns a reader of what m knows to be live.
func NewReader(m *Manager, cfg ReaderConfig) *Reader {
	return &Reader{reader.New(m.state.Catalog, m.state, cfg)}
}

// Close ends the reads under way and waits for them.
func (r *Reader) Close() { r.reader.Close() }

// CachedBytes returns how much of a live segment is in memory or in the disk cache. It never asks the
// bucket.
func (r *Reader) CachedBytes(row *metadata.RemoteSegment) int64 { return r.reader.CachedBytes(row) }

// Tiered implements fetch.RemoteReader.
func (r *Reader) Tiered(ctx context.Context, tp metadata.TopicPartition) (from, to int64, err error) {
	return r.reader.Tiered(ctx, tp)
}

// Read implements fetch.RemoteReader.
func (r *Reader) Read(tp metadata.TopicPartition, offset, upTo int64, maxBytes int, minOne bool) (s commitlog.Slice,
	wait <-chan struct{}, err error) {
	return r.reader.Read(tp, offset, upTo, maxBytes, minOne)
}

// NewestTime implements fetch.RemoteReader.
func (r *Reader) NewestTime(ctx context.Context, tp metadata.TopicPartition, from, upTo int64) (int64, error) {
	return r.reader.NewestTime(ctx, tp, from, upTo)
}

// OffsetForTimestamp implements fetch.RemoteReader.
func (r *Reader) OffsetForTimestamp(ctx context.Context, tp metadata.TopicPartition, ts,
	from int64) (commitlog.TimestampOffset, bool, error) {
	return r.reader.OffsetForTimestamp(ctx, tp, ts, from)
}

// MaxTimestamp implements fetch.RemoteReader.
func (r *Reader) MaxTimestamp(ctx context.Context, tp metadata.TopicPartition,
	from int64) (commitlog.TimestampOffset, bool, error) {
	return r.reader.MaxTimestamp(ctx, tp, from)
}

// Aborted implements fetch.RemoteReader.
func (r *Reader) Aborted(tp metadata.TopicPartition, from, upTo, local int64) ([]commitlog.AbortedTxn, <-chan struct{},
	error) {
	return r.reader.Aborted(tp, from, upTo, local)
}

// A Scanner reads a partition's live segments on any broker, and bypasses the caches of chunks.
type Scanner = reader.Scanner

// ErrUnreadable is a Scanner's error for offsets that the bucket lacks, or whose objects are damaged.
var ErrUnreadable = reader.ErrUnreadable

// Scanner returns a Scanner of tp. leads says whether this broker is its leader.
func (r *Reader) Scanner(tp metadata.TopicPartition, leads bool) *Scanner {
	return r.reader.Scanner(tp, leads)
}
