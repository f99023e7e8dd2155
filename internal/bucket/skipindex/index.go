package skipindex

import (
	"context"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/metadata"
)

const (
	// tailBytes is how much is read first. It includes the footer of 1 GiB with two million keys.
	tailBytes = 16 << 10
	// MaxSingleReads is up to how many hashes a probe reads single blocks, and not whole sets.
	MaxSingleReads = 16
	readTimeout    = time.Minute
)

// An Index is the skip index of a segment in the bucket. It is safe for concurrent use.
type Index struct {
	footer
	bucket     objstore.Bucket
	key        string
	start, end int64  // of the index in its object
	tail       []byte // the object's last bytes
}

// A Range is the offsets [First, End).
type Range struct{ First, End int64 }

// Open reads the footer of the skip index in row's .idx object, which has this key. For a fork's row it describes the
// whole shared segment. Errors are ErrMissing, ErrDamaged or those of the bucket.
func Open(ctx context.Context, b objstore.Bucket, key string, row *metadata.RemoteSegment) (_ *Index, err error) {
	x := &Index{bucket: b, key: key, end: row.IdxBytes}
	if x.tail, err = x.read(ctx, max(x.end-tailBytes, 0), min(x.end, tailBytes)); err != nil {
		return nil, err
	}
	size, err := footerSize(x.tail)
	if err != nil {
		return nil, err
	}
	if size > min(x.end, maxFooterBytes) {
		return nil, damaged("its footer is too long")
	}
	data, err := x.read(ctx, x.end-size, size)
	if err != nil {
		return nil, err
	}
	if x.footer, err = parseFooter(data); err != nil {
		return nil, err
	}
	if x.start = x.end - size - sizeOf(x.blocks); x.start < 0 || !x.Describes(row.Objects()) {
		return nil, damaged("it describes another segment")
	}
	return x, nil
}

func (x *Index) read(ctx context.Context, offset, size int64) ([]byte, error) {
	if size <= 0 {
		return nil, nil
	}
	if at := offset - (x.end - int64(len(x.tail))); at >= 0 {
		return x.tail[at : at+size], nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	body, err := x.bucket.Get(ctx, x.key, offset, size)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	data := make([]byte, size)
	if _, err := io.ReadFull(body, data); err != nil {
		return nil, &objstore.ObjectError{Op: "get", Key: x.key, Err: err}
	}
	return data, nil
}

// Describes reports whether x is the index of exactly the batches of row.
func (x *Index) Describes(row *metadata.RemoteSegment) bool {
	return x.header.Content == contentOf(row)
}

// Size returns the stored size in bytes.
func (x *Index) Size() int64 { return x.end - x.start }

// Bytes reads the index as it is stored.
func (x *Index) Bytes(ctx context.Context) ([]byte, error) { return x.read(ctx, x.start, x.Size()) }

// HasFilter reports whether x has a key filter.
func (x *Index) HasFilter() bool { return len(x.sets) > 0 }

// Seed returns the seed of the filter's hashes.
func (x *Index) Seed() uuid.UUID { return x.header.Seed }

// HasSchemaKeys reports whether a key in the filter may have a schema id.
func (x *Index) HasSchemaKeys() bool { return x.header.SchemaKeys }

// HasJSONKeys reports whether the filter says that a key may be JSON. Those of release 0.4.0 do not tell.
func (x *Index) HasJSONKeys() bool { return x.json > jsonNone }

// HasOnlyPlainKeys reports whether the filter is known to have no key that decodes. Only then does it exclude a key
// in all its encodings.
func (x *Index) HasOnlyPlainKeys() bool { return !x.header.SchemaKeys && x.json == jsonNone }

// During returns the ascending ranges that may have a timestamp in [from, to], in ms.
func (x *Index) During(from, to int64) (ranges []Range) {
	first := x.header.Content.First
	for _, c := range x.chunks {
		if max(c.Min, from) <= min(c.Max, to) {
			ranges = append(ranges, Range{first, c.End})
		}
		first = c.End
	}
	return ranges
}

// Probe returns the ascending ranges that may have a key with one of hashes, which include all that the filter does
// not cover. Errors are ErrDamaged or those of the bucket.
func (x *Index) Probe(ctx context.Context, hashes []uint64) (ranges []Range, _ error) {
	first := x.header.Content.First
	for i, s := range x.sets {
		found, err := x.probeSet(ctx, i, hashes)
		if err != nil {
			return nil, err
		}
		if found {
			ranges = append(ranges, Range{first, s.End})
		}
		first = s.End
	}
	if end := x.header.Content.End; first < end {
		ranges = append(ranges, Range{first, end})
	}
	return ranges, nil
}

func (x *Index) probeSet(ctx context.Context, i int, hashes []uint64) (found bool, _ error) {
	s := x.sets[i]
	wanted := map[int][]uint64{} // values by block
	for _, hash := range hashes {
		v := s.value(hash)
		wanted[s.blockOf(v)] = append(wanted[s.blockOf(v)], v)
	}
	var values []uint64
	search := func(n int, data []byte) {
		if !found && wanted[n] != nil {
			values = s.decode(values[:0], n, data)
			found = slices.ContainsFunc(wanted[n], func(v uint64) bool { return contains(values, v) })
		}
	}
	if len(hashes) > MaxSingleReads || s.Keys == 0 {
		err := x.readBlocks(ctx, i, 0, s.blocks(), search)
		return found, err
	}
	for n := range wanted {
		if err := x.readBlocks(ctx, i, n, n+1, search); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

func contains(sorted []uint64, v uint64) bool {
	_, found := slices.BinarySearch(sorted, v)
	return found
}

// readBlocks reads the blocks [from, to) of set i by one request, and checks and visits each.
func (x *Index) readBlocks(ctx context.Context, i, from, to int, visit func(n int, data []byte)) error {
	before := 0
	for _, s := range x.sets[:i] {
		before += s.blocks()
	}
	blocks := x.blocks[before+from : before+to]
	data, err := x.read(ctx, x.start+sizeOf(x.blocks[:before+from]), sizeOf(blocks))
	if err != nil {
		return err
	}
	for n, b := range blocks {
		if crc32.Checksum(data[:b.Bytes], objstore.Castagnoli) != b.CRC32C {
			return damaged("checksum mismatch in its key filter")
		}
		visit(from+n, data[:b.Bytes])
		data = data[b.Bytes:]
	}
	return nil
}
