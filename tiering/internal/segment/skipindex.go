package segment

import (
	"context"
	"errors"
	"fmt"
	"io"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/skipindex"
	"varve/metadata"
)

// FilterMemory returns how many bytes BuildSkipIndex needs at most for a key filter of b.
func FilterMemory(b *Built) int64 { return skipindex.FilterMemory(b.maxRecords()) }

func (b *Built) maxRecords() int64 {
	if b.source == nil {
		return b.Segment.EndOffset - b.Segment.BaseOffset
	}
	return b.Sum.records
}

// A builtSkipIndex is the results of skipindex.Builder.Finish.
type builtSkipIndex struct {
	data         []byte
	minTimestamp int64
}

// BuildIndexed is Build for a segment that will be staged without a key filter: the same pass makes its skip index,
// unless ctx ends. A filter has a pass of its own, or its memory would be held until the segment is sent.
func BuildIndexed(ctx context.Context, src Source) (*Built, error) {
	builder := skipindex.NewBuilder(&src.Segment, 0, 0)
	builder.Skew = src.Skew
	b, err := build(src, func(batch record.Batch) {
		if ctx.Err() == nil {
			builder.Add(batch)
		}
	})
	if err != nil || ctx.Err() != nil {
		return b, err
	}

	builder.SetChecksum(b.Segment.LogCRC32C)
	data, minTimestamp := builder.Finish()
	b.skipIndex = &builtSkipIndex{data: data, minTimestamp: minTimestamp}
	return b, nil
}

// BuildSkipIndex returns the results of skipindex.Builder.Finish. It reads the batches of b once more, unless
// BuildIndexed has made them. memory is in bytes; 0: no key filter. Damage is ErrDamaged or objstore.ErrChecksum.
func BuildSkipIndex(ctx context.Context, bucket objstore.Bucket, b *Built, memory int64) (index []byte,
	minTimestamp int64, err error) {
	if b.skipIndex != nil && memory == 0 {
		return b.skipIndex.data, b.skipIndex.minTimestamp, nil
	}

	row := &b.Segment
	builder := skipindex.NewBuilder(row, b.maxRecords(), memory)
	add := func(batch record.Batch) error {
		builder.Add(batch)
		return ctx.Err()
	}
	if b.source == nil {
		err = EachBatch(ctx, bucket, row, add)
	} else {
		log := io.NewSectionReader(b.source, 0, row.LogBytes)
		err = readBatches(&objstore.CheckedReader{R: log, Want: row.LogCRC32C, Key: LogKey(row)}, "local copy", add)
	}
	if err != nil {
		return nil, 0, err
	}
	index, minTimestamp = builder.Finish()
	return index, minTimestamp, nil
}

// MayHaveKeys is false only if a sound filter shows that the objects of row have none of some keys. hashes returns
// their skipindex.HashKey for a filter, or nothing if it cannot.
func MayHaveKeys(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	hashes func(*skipindex.Index) []uint64) bool {
	x, err := skipindex.Open(ctx, b, IdxKey(row), row)
	if err != nil {
		return true
	}
	wanted := hashes(x)
	ranges, err := x.Probe(ctx, wanted)
	return err != nil || len(wanted) == 0 || len(ranges) > 0
}

// checkSkipIndex begins to verify what follows the bundle of size bytes in row's .idx object. add takes the
// segment's batches, and is nil if they are not needed. finish returns the result: damage is skipindex.ErrDamaged.
func checkSkipIndex(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment,
	size int64) (add func(record.Batch), finish func() error) {
	if size >= row.IdxBytes {
		return nil, func() error { return nil }
	}
	var checker *skipindex.Checker
	x, err := skipindex.Open(ctx, b, IdxKey(row), row)
	if err == nil {
		checker = skipindex.NewChecker(x)
		add = func(batch record.Batch) { checker.Add(ctx, batch) }
	}
	return add, func() error {
		if err == nil {
			err = checker.Finish(ctx)
		}
		if err == nil || errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		if !errors.Is(err, skipindex.ErrDamaged) {
			if !errors.Is(err, skipindex.ErrMissing) && !isTruncated(ctx, b, row) {
				return err
			}
			err = fmt.Errorf("%w: its footer is missing", skipindex.ErrDamaged)
		}
		return &objstore.ObjectError{Op: "verify", Key: IdxKey(row), Err: err}
	}
}

func isTruncated(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) bool {
	info, err := b.Stat(ctx, IdxKey(row))
	return err == nil && info.Size < row.IdxBytes
}
