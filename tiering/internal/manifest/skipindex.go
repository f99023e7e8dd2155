package manifest

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/internal/bucket/skipindex"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// SkipIndexes stores what searches need to know of segments. internal/store/manifest documents the methods.
type SkipIndexes interface {
	SetIndexed(ctx context.Context, id uuid.UUID, minTimestamp int64, keyFilter bool) error
	Unindexed(ctx context.Context, tp metadata.TopicPartition, from int64,
		keyFilter bool) (rows []metadata.RemoteSegment, next int64, err error)
}

// commandFilterMemory bounds the bytes for one key filter where there is no memory pool.
const commandFilterMemory = 64 << 20

// putIdx stores the bundle of b and its skip index, and returns the size and checksum of that object.
func (p *Publisher) putIdx(ctx context.Context, b *segment.Built, s Storage) (o objstore.PutOptions, err error) {
	parent, err := p.parentIndex(ctx, b)
	if err != nil {
		return o, err
	}

	var index []byte
	switch {
	case p.owner == nil: // callers of the deprecated functions have read the size of the bundle before
	case parent != nil && parent.Describes(&b.Segment):
		index, err = parent.Bytes(ctx)
	case parent != nil || b.Log != nil:
		// A part must not keep its parent's filter: that has keys which no erasure would find in its records.
		var memory int64
		if s.KeyFilter || parent != nil && parent.HasFilter() {
			if memory = min(segment.FilterMemory(b), commandFilterMemory); s.FilterMemory != nil {
				memory = min(segment.FilterMemory(b), s.FilterMemory.Limit())
			}
		}
		if err := s.FilterMemory.Acquire(ctx, memory); err != nil {
			return o, err
		}
		defer s.FilterMemory.Release(memory)
		index, err = p.buildIndex(ctx, b, memory)
	}
	if err != nil {
		return o, err
	}

	row, bundle := &b.Segment, encodeBundle(b)
	row.IdxBytes += int64(len(index))
	o = objstore.PutOptions{Size: row.IdxBytes,
		CRC32C: crc32.Update(crc32.Checksum(bundle, objstore.Castagnoli), objstore.Castagnoli, index)}
	return o, p.bucket.Put(ctx, segment.IdxKey(row), concatenated{bundle, index}, o)
}

// parentIndex returns the skip index of b.Parent, nil if there is no sound one.
func (p *Publisher) parentIndex(ctx context.Context, b *segment.Built) (x *skipindex.Index, err error) {
	if b.Parent != nil && p.owner != nil {
		x, err = skipindex.Open(ctx, p.bucket, segment.IdxKey(b.Parent), b.Parent)
	}
	if errors.Is(err, skipindex.ErrMissing) || segment.Damaged(ctx, p.bucket, b.Parent, err) {
		err = nil
	}
	return x, err
}

// buildIndex notes the minimum timestamp of b with its intent. It returns the skip index, unless that would say no
// more than the row.
func (p *Publisher) buildIndex(ctx context.Context, b *segment.Built, filterMemory int64) ([]byte, error) {
	index, minTimestamp, err := segment.BuildSkipIndex(ctx, p.bucket, b, filterMemory)
	if err == nil && p.indexes != nil {
		err = p.indexes.SetIndexed(ctx, b.Segment.ID, minTimestamp, filterMemory > 0)
	}
	if p.manifest != nil && filterMemory == 0 && len(b.Chunks) <= 1 {
		index = nil
	}
	return index, err
}

// concatenated reads two slices as one.
type concatenated [2][]byte

func (c concatenated) ReadAt(p []byte, offset int64) (int, error) {
	first := int64(len(c[0]))
	n := copy(p, c[0][min(offset, first):])
	if n == len(p) {
		return n, nil
	}
	more, err := bytes.NewReader(c[1]).ReadAt(p[n:], max(offset-first, 0))
	return n + more, err
}
