package segment

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"

	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// The source of a clone merges segments, and deletes the inputs. The clone finds their batches again by offset, and
// recognizes them by checksum: a chain of lineages breaks when a result is merged again.

// A Listing has the segments whose bundles a bucket lists for one partition, by base offset. Each has what its key
// says, IdxBytes, and the object's time as ChangedAt. They may overlap.
type Listing []metadata.RemoteSegment

// List returns the segments of tp that begin in [from, to).
func List(ctx context.Context, b objstore.Bucket, tp metadata.TopicPartition, from, to int64) (l Listing, err error) {
	prefix := PartitionPrefix(tp)
	err = b.List(ctx, prefix, fmt.Sprintf("%s%020d", prefix, from), func(o objstore.ObjectInfo) bool {
		s, isLog, ok := ParseKey(o.Key)
		if ok && !isLog && s.BaseOffset < to {
			s.IdxBytes, s.ChangedAt = o.Size, o.Modified
			l = append(l, s)
		}
		return !ok || s.BaseOffset < to
	})
	return l, err
}

// Has reports whether row is listed.
func (l Listing) Has(row *metadata.RemoteSegment) bool {
	return slices.ContainsFunc(l[l.search(row.BaseOffset):l.search(row.BaseOffset+1)],
		func(s metadata.RemoteSegment) bool { return s.ID == row.ID })
}

func (l Listing) search(base int64) int {
	return sort.Search(len(l), func(i int) bool { return l[i].BaseOffset >= base })
}

// maxOverlap bounds how many listed segments begin within another one: the inputs of a few merges.
const maxOverlap = 2000

// Others returns the segments that have offset, other than row, the newest first.
func (l Listing) Others(row *metadata.RemoteSegment, offset int64) (found Listing) {
	end := l.search(offset + 1)
	for i := max(0, end-maxOverlap); i < end; i++ {
		if l[i].EndOffset > offset && l[i].ID != row.Objects().ID {
			found = append(found, l[i])
		}
	}
	slices.SortStableFunc(found, func(a, b metadata.RemoteSegment) int { return b.ChangedAt.Compare(a.ChangedAt) })
	return found
}

// IsJoinOf reports whether whole has exactly the offsets and the bytes of parts.
func IsJoinOf(whole *metadata.RemoteSegment, parts []metadata.RemoteSegment) bool {
	end, chunks := whole.BaseOffset, make([]Chunk, len(parts))
	for i, part := range parts {
		if part.BaseOffset != end {
			return false
		}
		end, chunks[i] = part.EndOffset, Chunk{Length: int32(part.LogBytes), CRC32C: part.LogCRC32C}
	}
	return end == whole.EndOffset && SizeOf(chunks) == whole.LogBytes && JoinedCRC(chunks) == whole.LogCRC32C
}

// An Extract says where a bucket has the batches of a segment in other ones.
type Extract struct {
	bucket  objstore.Bucket
	listing Listing
	row     *metadata.RemoteSegment
	last    *metadata.RemoteSegment // has the last batch
	lastEnd int64                   // the position behind that batch
}

// ExtractTo writes the batches of row to w, from other segments in source. It calls w anew for each attempt. The error
// is objstore.ErrNotFound if none have these bytes.
func ExtractTo(ctx context.Context, source objstore.Bucket, row *metadata.RemoteSegment,
	w func() io.Writer) (*Extract, error) {
	listing, err := List(ctx, source, row.Objects().TopicPartition, 0, row.EndOffset)
	if err != nil {
		return nil, err
	}
	for _, first := range listing.Others(row, row.BaseOffset) {
		x := &Extract{bucket: source, listing: listing, row: row}
		if err := x.copyFrom(ctx, first, w()); !SaysDamaged(err) {
			return x, err
		}
	}
	return nil, &objstore.ObjectError{Op: "get", Key: LogKey(row), Err: objstore.ErrNotFound}
}

// copyFrom begins with next. It needs further segments if the source has given up a merge that the clone has followed.
func (x *Extract) copyFrom(ctx context.Context, next metadata.RemoteSegment, w io.Writer) error {
	sum, size := crc32.New(objstore.Castagnoli), int64(0)
	for from := x.row.BaseOffset; ; {
		n, err := x.copyBatches(ctx, next, from, io.MultiWriter(w, sum))
		if err != nil {
			return err
		}
		size, from = size+n, next.EndOffset
		others := x.listing.Others(x.row, from)
		if from >= x.row.EndOffset || len(others) == 0 {
			break
		}
		next = others[0]
	}
	if size != x.row.LogBytes || sum.Sum32() != x.row.LogCRC32C {
		return ErrDisagree
	}
	return nil
}

// copyBatches writes what a listed segment has of the row from offset from on. It reads only the chunks with these.
func (x *Extract) copyBatches(ctx context.Context, listed metadata.RemoteSegment, from int64,
	w io.Writer) (n int64, err error) {
	described, err := Describe(ctx, x.bucket, listed)
	if err != nil {
		return 0, err
	}
	x.last, x.lastEnd = &described.Segment, 0
	table, err := FetchTable(ctx, x.bucket, x.last)
	if err != nil {
		return 0, err
	}
	for i := ChunkOf(table.Chunks, from); i < len(table.Chunks) && table.Chunks[i].FirstOffset < x.row.EndOffset; i++ {
		data, err := FetchChunk(ctx, x.bucket, table, x.last, i)
		if err != nil {
			return 0, err
		}
		data = data[:FindBatch(data, x.row.EndOffset)]
		x.lastEnd = int64(table.Chunks[i].Position) + int64(len(data))
		written, err := w.Write(data[FindBatch(data, from):])
		if err != nil {
			return 0, err
		}
		n += int64(written)
	}
	return n, nil
}

// StateInSource is FetchState for a segment that the source of a clone has merged and deleted. Its errors are those
// of ExtractTo.
func StateInSource(ctx context.Context, source objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, error) {
	x, err := ExtractTo(ctx, source, row, func() io.Writer { return io.Discard })
	if err != nil {
		return nil, err
	}
	state, err := FetchState(ctx, source, x.last)
	if err != nil || x.last.EndOffset == row.EndOffset {
		return state, err
	}

	// That is the state of a later offset. So the batches are replayed, on that of the segment before, if there is one.
	before := &Bundle{}
	for _, s := range x.listing.Others(row, x.last.BaseOffset-1) {
		if s.EndOffset == x.last.BaseOffset {
			if before, err = Describe(ctx, source, s); err == nil {
				before, err = FetchState(ctx, source, &before.Segment)
			}
			break
		}
	}
	if err != nil {
		return nil, err
	}
	producers, err := ProducersAfter(ctx, source, x.last, x.lastEnd, before.Producers)
	return &Bundle{Producers: producers, MayLackOpen: before.MayLackOpen,
		LeaderEpochs: EpochsBelow(state.LeaderEpochs, row.EndOffset)}, err
}
