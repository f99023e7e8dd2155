package segment

import (
	"encoding/binary"
	"errors"
	"slices"
	"sort"
)

// A chunk is too large for somebody who wants one record. So it is divided into blocks: runs of whole batches with a
// checksum and frames of their own. A Chunk describes a block, too. Releases up to 0.5.0 neither write nor read them.

// MaxBlockBytes bounds a block of several batches. With the tables of a segment of 1 GiB, it makes less than 1 MiB.
const MaxBlockBytes = 896 << 10

// blockEntryBytes is the size of one entry of sectionBlocks: that of a chunk, and the size of its frames.
const blockEntryBytes = ChunkEntryBytes + storedEntryBytes

// BlockTable returns the blocks of b as the Chunks of a bundle, for StoredRange and DecodeChunk. It is nil without any.
func BlockTable(b *Bundle) *Bundle {
	if len(b.Blocks) == 0 {
		return nil
	}
	return &Bundle{Chunks: b.Blocks, StoredEnds: b.BlockEnds}
}

// BlocksOf returns which of blocks make up chunk: [from, to). That is empty if they end before it.
func BlocksOf(blocks []Chunk, chunk Chunk) (from, to int) {
	from = sort.Search(len(blocks), func(i int) bool { return blocks[i].Position >= chunk.Position })
	to = sort.Search(len(blocks), func(i int) bool { return blocks[i].Position >= chunk.end() })
	return from, to
}

// joinBlocks returns the chunks that blocks make up.
func joinBlocks(blocks []Chunk) (chunks []Chunk) {
	for len(blocks) > 0 {
		chunk := Chunk{Position: blocks[0].Position, FirstOffset: blocks[0].FirstOffset, MaxTimestamp: -1}
		n := 0
		for ; n < len(blocks) && chunk.Length < ChunkTarget; n++ {
			chunk.Length += blocks[n].Length
			chunk.MaxTimestamp = max(chunk.MaxTimestamp, blocks[n].MaxTimestamp)
		}
		chunk.CRC32C = JoinedCRC(blocks[:n])

		chunks = append(chunks, chunk)
		blocks = blocks[n:]
	}
	return chunks
}

// units returns the runs of batches at whose ends a frame has to end.
func (b *Bundle) units() []Chunk {
	if b.Blocks == nil {
		return b.Chunks
	}
	return b.Blocks
}

// setStored notes that the .log object is compressed, and where it has the end of each of b.units.
func (b *Bundle) setStored(ends []int64, crc uint32) {
	b.StoredCRC32C = crc
	b.Segment.StoredBytes = ends[len(ends)-1]
	if b.Blocks == nil {
		b.StoredEnds = ends
		return
	}

	b.BlockEnds = ends
	b.StoredEnds = b.chunkEnds()
}

// chunkEnds returns StoredEnds as BlockEnds has them.
func (b *Bundle) chunkEnds() (ends []int64) {
	for _, chunk := range b.Chunks {
		_, to := BlocksOf(b.Blocks, chunk)
		ends = append(ends, b.BlockEnds[to-1])
	}
	return ends
}

// encodeBlocks returns sectionBlocks: the entries of all blocks, and then the sizes of their frames.
func (b *Bundle) encodeBlocks() []byte {
	out := encodeChunks(b.Blocks)
	table := BlockTable(b)
	for i := range b.Blocks {
		_, length := table.StoredRange(i)
		out = binary.BigEndian.AppendUint32(out, uint32(length))
	}
	return out
}

var errBlocks = &BundleError{"block table", errors.New("it does not fit the chunks")}

// decodeBlocks reads sectionBlocks into b, whose chunks and StoredEnds are decoded. After an error, b is as it was.
func (b *Bundle) decodeBlocks(body []byte) error {
	if len(body) == 0 || len(body)%blockEntryBytes != 0 {
		return errBlocks
	}
	entries := len(body) / blockEntryBytes * ChunkEntryBytes
	blocks, err := decodeChunks(body[:entries], b.Segment.LogBytes)
	if err != nil || !slices.Equal(joinBlocks(blocks), b.Chunks) {
		return errBlocks
	}
	if b.StoredEnds == nil {
		b.Blocks = blocks
		return nil
	}

	decoded := Bundle{Chunks: b.Chunks, Blocks: blocks}
	var end int64
	for size := range slices.Chunk(body[entries:], storedEntryBytes) {
		end += int64(binary.BigEndian.Uint32(size))
		decoded.BlockEnds = append(decoded.BlockEnds, end)
	}
	if !slices.Equal(decoded.chunkEnds(), b.StoredEnds) {
		return errBlocks
	}

	b.Blocks = decoded.Blocks
	b.BlockEnds = decoded.BlockEnds
	return nil
}

// hasBlocksOf reports whether b lists no blocks, or those that were found in the bytes of its object.
func (b *Bundle) hasBlocksOf(s Summary) bool {
	return b.Blocks == nil || slices.Equal(b.Blocks, s.blocks) && slices.Equal(b.BlockEnds, s.blockEnds)
}
