package segment

import (
	"bytes"
	"context"
	"slices"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

const (
	// usualBlocks is how many blocks a chunk has, unless its batches are large.
	usualBlocks = 6
	// usualSmallSections is how many bytes the sections between the head and the blocks usually have at most.
	usualSmallSections = 4 << 10
)

// FetchForReading reads and checks what consumers need of a live segment's bundle: its chunks, their blocks, and the
// aborted transactions. That mostly takes one GET, and leaves out the large indexes. The blocks of a part end before
// its last chunk.
func FetchForReading(ctx context.Context, b objstore.Bucket, row *metadata.RemoteSegment) (*Bundle, error) {
	idx := partialIdx{bucket: b, row: row}
	var whole *Bundle
	own, err := fetchIdx(ctx, b, row, readingSize(row), func(data []byte) (_ *Bundle, err error) {
		idx.data = data
		_, idx.sections, _ = decodeHead(data) // DecodeHead has the same error
		whole, err = DecodeHead(data)
		return whole, err
	})
	if err != nil {
		return nil, err
	}
	table := &Bundle{Chunks: own.Chunks, StoredEnds: own.StoredEnds}

	if row.HasTxnIndex {
		aborted, err := idx.section(ctx, sectionTxnIndex)
		if err != nil {
			return nil, err
		}
		if IsPart(row) {
			aborted = commitlog.AbortedBelow(aborted, row.EndOffset)
		}
		table.TxnIndex = bytes.Clone(aborted)
	}

	// Blocks only save bytes, so their damage fails no read. Verify reports it.
	blocks, err := idx.section(ctx, sectionBlocks)
	if err != nil && !SaysDamaged(err) {
		return nil, err
	}
	err = whole.decodeBlocks(blocks)
	if err != nil {
		return table, nil //nolint:nilerr // see above
	}

	n := len(whole.Blocks)
	if IsPart(row) {
		n, _ = BlocksOf(whole.Blocks, own.Chunks[len(own.Chunks)-1])
	}
	table.Blocks = whole.Blocks[:n]
	table.BlockEnds = whole.BlockEnds[:min(n, len(whole.BlockEnds))]
	return table, nil
}

// readingSize returns how much of a bundle FetchForReading reads first.
func readingSize(row *metadata.RemoteSegment) int64 {
	if row.HasTxnIndex && row.IdxBytes <= SmallBundle/4 {
		return row.IdxBytes
	}
	size := headSize(row)
	if logBytes := row.Objects().LogBytes; logBytes > MaxBlockBytes {
		size += usualSmallSections + (logBytes/ChunkTarget+1)*usualBlocks*blockEntryBytes
	}
	return min(size, row.IdxBytes)
}

// A partialIdx is the .idx object of row, of which the first bytes have been read.
type partialIdx struct {
	bucket   objstore.Bucket
	row      *metadata.RemoteSegment
	data     []byte
	sections []section
}

// section returns the checked section of that kind, or nil if there is none. It sends a GET if it must.
func (x *partialIdx) section(ctx context.Context, kind uint32) ([]byte, error) {
	i := slices.IndexFunc(x.sections, func(s section) bool { return s.kind == kind })
	if i < 0 {
		return nil, nil
	}
	body, err := sectionOf(x.data, x.sections[i])
	if err != nil { // it lies behind data, or is damaged
		body, _, err = fetchSection(ctx, x.bucket, x.row, x.sections, kind)
	}
	return body, err
}
