package tiering

import (
	"context"

	"varve/commitlog"
	"varve/internal/bucket/segmentpage"
	"varve/internal/table/source"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/pin"
	"varve/tiering/internal/reader"
)

// ReaderConfig configures a Reader.
type ReaderConfig = reader.Config

// Reader reads live segments back, and implements fetch.RemoteReader. It is safe for concurrent use.
// Close comes after the last call.
type Reader struct{ reader *reader.Reader }

// NewReader returns a reader of what m knows to be live. If it has a disk cache, and m does not run yet, m pins small
// compacted partitions there.
func NewReader(m *Manager, cfg ReaderConfig) *Reader {
	m.state.Catalog.SetCacheBytes(cfg.MemoryBytes / 8)
	if cfg.Disk != nil && m.pinner.Load() == nil {
		m.pinner.Store(pin.New(m.state, cfg.Disk))
	}
	return &Reader{reader.New(m.state.Catalog, m.state, cfg)}
}

// A PagedLister lists live segments, and summarizes the older ones.
type PagedLister interface {
	SegmentLister
	segmentpage.Store
}

// NewReaderOf returns a reader of the live segments of l, for a program that has no logs.
func NewReaderOf(l PagedLister, cfg ReaderConfig) *Reader {
	catalog := manifest.NewCatalog(l)
	catalog.Pages = l
	catalog.SetCacheBytes(cfg.MemoryBytes / 8)
	return &Reader{reader.New(catalog, nil, cfg)}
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

// ReadFor is Read for the consumer on the connection whose end closes closed. Its partitions take turns if memory has
// no room for a chunk of each.
func (r *Reader) ReadFor(closed <-chan struct{}, tp metadata.TopicPartition, offset, upTo int64, maxBytes int,
	minOne bool) (s commitlog.Slice, wait <-chan struct{}, err error) {
	return r.reader.ReadFor(closed, tp, offset, upTo, maxBytes, minOne)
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

// Scan returns a partition's live segments for conversion to a table. It works on any broker.
func (r *Reader) Scan(tp metadata.TopicPartition, leaderEpoch int32) source.Remote {
	return r.reader.Scan(tp, leaderEpoch)
}
