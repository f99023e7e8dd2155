package segment

import (
	"context"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// SmallBundle is the size in bytes up to which one GET of a whole bundle is cheaper than three
// of its parts. The indexes of a large segment have some MB.
const SmallBundle = 256 << 10

// FetchBundle reads and checks the bundle of a live segment.
func FetchBundle(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, error) {
	bundle, _, err := fetchBundle(ctx, b, row)
	return bundle, err
}

// fetchBundle also returns where the bundle ends in its object. Unless that is small, it reads the head first, and
// leaves out the skip index.
func fetchBundle(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, int64, error) {
	size := row.IdxBytes
	if size > SmallBundle {
		head, err := readIdx(ctx, b, row, 0, headSize(row))
		if err != nil {
			return nil, size, err
		}
		size = min(size, bundleSize(head))
	}
	bundle, err := fetchIdx(ctx, b, row, size, func(data []byte) (*Bundle, error) {
		size = bundleSize(data)
		return Decode(data)
	})
	return bundle, size, err
}

// bundleSize returns where the last section of a bundle ends, or math.MaxInt64 if its head is damaged.
func bundleSize(head []byte) int64 {
	_, sections, err := decodeHead(head)
	if err != nil || len(sections) == 0 {
		return math.MaxInt64
	}
	size := int64(prefixBytes)
	for _, s := range sections {
		size = max(size, s.offset+int64(s.length))
	}
	return size
}

// FetchState reads and checks what a log needs to go on behind a live segment: the leader epochs,
// the producers, TxnEnds, Undecided and MayLackOpen of its bundle. The result may lack all else.
func FetchState(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, error) {
	if row.IdxBytes <= SmallBundle {
		return FetchBundle(ctx, b, row)
	}

	// fetchIdx checks that the bundle is that of row.
	var sections []section
	_, err := fetchIdx(ctx, b, row, headSize(row), func(head []byte) (_ *Bundle, err error) {
		if _, sections, err = decodeHead(head); err != nil {
			return nil, err
		}
		return DecodeHead(head)
	})
	if err != nil {
		return nil, err
	}

	producers, _, err := fetchSection(ctx, b, row, sections, sectionProducers)
	if err != nil {
		return nil, err
	}
	body, _, err := fetchSection(ctx, b, row, sections, sectionEpochs)
	if err != nil {
		return nil, err
	}
	epochs, err := decodeEpochs(body)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}

	if body, _, err = fetchSection(ctx, b, row, sections, sectionTxnEnds); err != nil {
		return nil, err
	}
	ends, err := decodeTxnEnds(body)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}

	ids, copied, err := fetchSection(ctx, b, row, sections, sectionCopy)
	inside := copied && isInsideCopy(ids, row.Objects().ID)
	has := func(kind uint32) bool {
		return slices.ContainsFunc(sections, func(s section) bool { return s.kind == kind })
	}
	return &Bundle{Producers: producers, TxnEnds: ends, LeaderEpochs: EpochsBelow(epochs, row.EndOffset),
		Undecided: has(sectionUndecided), MayLackOpen: inside || has(sectionMayLackOpen) || IsPart(row)}, err
}

// FetchTable reads and checks the part of a live segment's bundle that readers of the segment need:
// the head, or all of it if there are aborted transactions.
func FetchTable(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, error) {
	if row.HasTxnIndex {
		return FetchBundle(ctx, b, row)
	}
	return fetchIdx(ctx, b, row, headSize(row), DecodeHead)
}

// headSize is how much of a bundle has all of its head.
func headSize(row *metadata.RemoteSegment) int64 {
	return min(row.IdxBytes, HeadBytes(row.Objects().LogBytes))
}

// fetchIdx reads the first size bytes of row's bundle, and decodes them. If row is only a part of
// its object, the result describes only that part (see Bundle.of).
func fetchIdx(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, size int64,
	decode func([]byte) (*Bundle, error)) (*Bundle, error) {
	data, err := readIdx(ctx, b, row, 0, size)
	if err != nil {
		return nil, err
	}

	bundle, err := decode(data)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}

	// Checksums hold for every sound bundle. Only the row tells whether this is the right one.
	if s, want := bundle.Segment, row.Objects(); s.ID != want.ID || s.TopicPartition != want.TopicPartition ||
		s.BaseOffset != want.BaseOffset || s.EndOffset != want.EndOffset ||
		s.LogBytes != want.LogBytes || s.LogCRC32C != want.LogCRC32C || s.StoredBytes != want.StoredBytes {
		return nil, BrokenIdx(row, fmt.Errorf("%w: it describes another one: %+v", ErrDisagree, s))
	}
	return bundle.of(row)
}

// FetchEpochs reads and checks the leader epochs in a live segment's bundle, and little else.
func FetchEpochs(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) ([]commitlog.EpochEntry, error) {
	body, err := fetchPart(ctx, b, row, sectionEpochs)
	if body == nil || err != nil {
		return nil, err
	}
	epochs, err := decodeEpochs(body)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}
	return EpochsBelow(epochs, row.EndOffset), nil
}

// FetchProducers reads and checks the producer snapshot in a live segment's bundle, and little
// else.
func FetchProducers(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) ([]byte, error) {
	return fetchPart(ctx, b, row, sectionProducers)
}

// fetchPart reads and checks one section of a live segment's bundle, nil if it has none of the
// kind.
func fetchPart(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, kind uint32) ([]byte, error) {
	head, err := readIdx(ctx, b, row, 0, headSize(row))
	if err != nil {
		return nil, err
	}
	_, sections, err := decodeHead(head)
	if err != nil {
		return nil, BrokenIdx(row, err)
	}
	body, _, err := fetchSection(ctx, b, row, sections, kind)
	return body, err
}

// fetchSection reads and checks the section of that kind, of those that the head of a bundle names.
// found is false if it names none.
func fetchSection(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, sections []section,
	kind uint32) (body []byte, found bool, err error) {
	i := slices.IndexFunc(sections, func(s section) bool { return s.kind == kind })
	if i < 0 {
		return nil, false, nil
	}

	// The head may be wrong about where it is: nothing is read that the object does not have.
	s := sections[i]
	part := fmt.Sprintf("section %d", kind)
	if s.offset < 0 || s.offset > row.IdxBytes || int64(s.length) > row.IdxBytes-s.offset {
		return nil, false, BrokenIdx(row, &BundleError{part, errShort})
	}
	if s.length == 0 {
		return nil, true, nil
	}

	if body, err = readIdx(ctx, b, row, s.offset, int64(s.length)); err != nil {
		return nil, false, err
	}
	if crc32.Checksum(body, objstore.Castagnoli) != s.crc {
		return nil, false, BrokenIdx(row, &BundleError{part, errChecksum})
	}
	return body, true, nil
}

// idxTimeout bounds the reading of a part of a bundle, which has some MB at most.
const idxTimeout = time.Minute

// readIdx reads [offset, offset+size) of a bundle.
func readIdx(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment, offset, size int64) ([]byte, error) {
	if IsWithdrawn(row) {
		return nil, &objstore.ObjectError{Op: "get", Key: IdxKey(row), Err: objstore.ErrNotFound}
	}
	ctx, cancel := context.WithTimeout(ctx, idxTimeout) // a store may fall silent in the middle
	defer cancel()
	data, err := readRange(ctx, b, IdxKey(row), offset, size)
	if err != nil && offset == 0 && bundleSize(data) <= int64(len(data)) {
		return data, nil // only the skip index is cut short
	}
	return data, err
}

// ReadIdxObject returns the unchecked bytes of a live segment's .idx object.
func ReadIdxObject(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) ([]byte, error) {
	return readIdx(ctx, b, row, 0, row.IdxBytes)
}

// BrokenIdx returns the error for a bundle that cannot be decoded.
func BrokenIdx(row *metadata.RemoteSegment, err error) error {
	return kafkaerr.New(kerr.KafkaStorageError, "%w", &objstore.ObjectError{Op: "decode", Key: IdxKey(row), Err: err})
}

// describedBytes is how much of a bundle Describe reads first. For a segment of 1 GiB that mostly
// includes its leader epochs and its lineage.
const describedBytes = 16 << 10

// Describe reads the head of the bundle of an object that no row names, its Copy, FormerName and Lineage, and
// with that its LeaderEpochs. Its Segment is the row that the object had. s is what its key says
// (ParseKey), with the size of the object in IdxBytes.
func Describe(ctx context.Context, b objstore.Bucket, s metadata.RemoteSegment) (*Bundle, error) {
	b = objstore.Classifying{Bucket: b} // a restore leaves out what it takes for damaged

	// The size of the segment is not known yet, and its table of chunks is not needed.
	data, err := readIdx(ctx, b, &s, 0, min(s.IdxBytes, describedBytes))
	if err != nil {
		return nil, err
	}
	bundle, sections, err := decodeHead(data)
	if err != nil {
		return nil, BrokenIdx(&s, err)
	}

	// What this returns may become a live row, so the object has to be the one that its
	// key names.
	row := &bundle.Segment
	if row.ID != s.ID || row.TopicPartition != s.TopicPartition || row.BaseOffset != s.BaseOffset ||
		row.EndOffset != s.EndOffset {
		return nil, BrokenIdx(&s, fmt.Errorf("it describes another segment: %+v", row))
	}

	row.IdxBytes = s.IdxBytes
	row.HasTxnIndex = slices.ContainsFunc(sections, func(s section) bool { return s.kind == sectionTxnIndex })

	stated := slices.ContainsFunc(sections, func(s section) bool { return s.kind == sectionLineage })
	wanted := []uint32{sectionCopy, sectionLineage, sectionStored, sectionClass, sectionFormerName, sectionCompactedTo}
	for _, part := range sections {
		if !slices.Contains(wanted, part.kind) && (part.kind != sectionEpochs || !stated) {
			continue
		}
		body, err := sectionOf(data, part)
		if err != nil { // it lies behind data, or is damaged
			if body, _, err = fetchSection(ctx, b, row, sections, part.kind); err != nil {
				return nil, err
			}
		}

		switch part.kind {
		case sectionCopy:
			bundle.Copy, err = decodeIDs(body)
		case sectionLineage:
			bundle.Lineage, err = decodeLineage(body)
		case sectionStored:
			err = bundle.decodeStored(body)
		case sectionClass:
			row.StorageClass = string(body)
		case sectionCompactedTo:
			row.CompactedTo, err = decodeCompactedTo(body)
		case sectionFormerName:
			bundle.FormerName = string(body)
		default:
			bundle.LeaderEpochs, err = decodeEpochs(body)
		}
		if err != nil {
			return nil, BrokenIdx(row, err)
		}
	}
	return bundle, nil
}
