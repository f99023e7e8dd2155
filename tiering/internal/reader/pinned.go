package reader

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/cache"
	"varve/tiering/internal/segment"
)

// IndexChunk stands for a segment's .idx object in a PinnedKey.
const IndexChunk = -1

// PinnedKey returns under which key the disk cache pins a chunk of row. A fork has keys of its own, so that its files
// stay when those of its source go. They change with the objects that it shares.
func PinnedKey(row *metadata.RemoteSegment, chunk int) cache.Key {
	if row.Shares == nil {
		return cache.Key{Segment: row.ID, Chunk: chunk}
	}
	shared := row.Objects().ID
	return cache.Key{Segment: uuid.NewSHA1(row.ID, shared[:]), Chunk: chunk}
}

// isOnDisk reports whether the disk cache has p's chunk.
func (r *Reader) isOnDisk(p Place) bool {
	return r.cfg.Disk.Has(p.key()) || !p.isBlock && r.cfg.Disk.IsPinned(PinnedKey(p.Row(), p.Chunk))
}

// fromDisk returns the checked bytes of p's chunk from the disk cache, or nil.
func (r *Reader) fromDisk(p Place) []byte {
	c := p.chunk()
	if p.isBlock { // only whole chunks are pinned
		return r.cfg.Disk.Get(p.key(), int(c.Length), c.CRC32C)
	}

	pinned := r.cfg.Disk.GetPinned(PinnedKey(p.Row(), p.Chunk), func(data []byte) bool {
		return len(data) == int(c.Length) && crc32.Checksum(data, objstore.Castagnoli) == c.CRC32C
	})
	if pinned != nil {
		return pinned
	}
	return r.cfg.Disk.Get(p.key(), int(c.Length), c.CRC32C)
}

// A bundleFetcher reads and checks some of a segment's bundle, as segment.FetchForReading does.
type bundleFetcher func(context.Context, objstore.Bucket, *metadata.RemoteSegment) (*segment.Bundle, error)

// fetchBundle has fetch read the pinned .idx object of row, or else that in bucket.
func (r *Reader) fetchBundle(ctx context.Context, bucket objstore.Bucket, row *metadata.RemoteSegment,
	fetch bundleFetcher) (*segment.Bundle, error) {
	var bundle *segment.Bundle
	pinned := r.cfg.Disk.GetPinned(PinnedKey(row, IndexChunk), func(data []byte) bool {
		var err error
		bundle, err = fetch(ctx, IndexObject{Data: data}, row)
		return err == nil
	})
	if pinned != nil {
		return bundle, nil
	}
	return fetch(ctx, bucket, row)
}

// An IndexObject stands in for the bucket where only one .idx object is read, whose bytes it has. Only Get works.
type IndexObject struct {
	objstore.Bucket
	Data []byte
}

// Get implements objstore.Bucket for ranges.
func (o IndexObject) Get(_ context.Context, _ string, offset, length int64) (io.ReadCloser, error) {
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(o.Data), offset, length)), nil
}
