package tiering

import "varve/metadata"

// CachedBytes returns how much of a live segment is in memory or in the disk cache. It returns 0 if
// this reader does not have the segment's chunk table, and never asks the bucket.
func (r *Reader) CachedBytes(row *metadata.RemoteSegment) (bytes int64) {
	table, found := r.tables.Get(row.ID)
	if !found {
		return 0
	}
	for i, chunk := range table.Chunks {
		key := table.keyOf(row, i)
		if r.chunks.has(key) || r.cfg.Disk.Has(key) {
			bytes += int64(chunk.Length)
		}
	}
	return bytes
}
