package reader

import (
	"context"

	"golang.org/x/sync/errgroup"

	"varve/metadata"
	"varve/tiering/internal/segment"
)

// Whoever waits for a first record may want no other. So a search or a seek loads only the block with that record. A
// consumer that goes on gets the whole chunk, which is the unit that readers share, but not that block again.

// blockTableBytes bounds the tables of blocks in memory. They have a cache of their own, because they are five times as
// large as chunk tables, which consumers need for longer.
const blockTableBytes = 4 << 20

// blockKey returns the name in the caches of block i of the objects of row. Its number lies below IndexChunk.
func blockKey(row *metadata.RemoteSegment, i int) chunkKey {
	return chunkKey{Segment: row.Objects().ID, Chunk: IndexChunk - 1 - i}
}

func isBlock(key chunkKey) bool { return key.Chunk < IndexChunk }

// blockTable returns segment.BlockTable of row. It fetches that again if it has been evicted.
func (r *Reader) blockTable(row *metadata.RemoteSegment) (*segment.Bundle, <-chan struct{}, error) {
	if row.LogBytes <= segment.MaxBlockBytes {
		return nil, nil, nil
	}
	if table, ok := r.blockTables.Get(row.ID); ok {
		return table, nil, nil
	}
	wait, err := r.blockTableGets.start(row.ID, func(ctx context.Context) error { return r.loadTables(ctx, row) })
	return nil, wait, err
}

// blocksOf returns the blocks of p's chunk in table, which may be nil. There are none if the chunk is not divided.
func blocksOf(p Place, table *segment.Bundle) (blocks []Place) {
	if table == nil {
		return nil
	}
	from, to := segment.BlocksOf(table.Chunks, p.Table.Chunks[p.Chunk])
	if to-from < 2 {
		return nil
	}
	for i := from; i < to; i++ {
		blocks = append(blocks, Place{Rows: p.Rows, Segment: p.Segment, Table: table, Chunk: i, isBlock: true,
			isInner: i < to-1})
	}
	return blocks
}

// knownBlocks returns the blocks of p's chunk, if their table is in memory. A block has none.
func (r *Reader) knownBlocks(p Place) []Place {
	if p.isBlock {
		return nil
	}
	table, _ := r.blockTables.Get(p.Row().ID)
	return blocksOf(p, table)
}

// blocksFrom returns the blocks of p's chunk from that with offset on. It returns none if the whole chunk costs no
// download. With mayFetch it fetches their table if it must.
func (r *Reader) blocksFrom(p Place, offset int64, mayFetch bool) (_ []Place, wait <-chan struct{}, err error) {
	if r.isAtHand(p) {
		return nil, nil, nil
	}

	table, _ := r.blockTables.Get(p.Row().ID)
	if mayFetch {
		table, wait, err = r.blockTable(p.Row())
	}
	blocks := blocksOf(p, table)
	for len(blocks) > 1 && blocks[1].chunk().FirstOffset <= offset {
		blocks = blocks[1:]
	}
	return blocks, wait, err
}

// isAtHand reports whether the chunk or block at p is in a cache, or on its way there.
func (r *Reader) isAtHand(p Place) bool {
	wait, _ := r.chunkGets.status(p.key())
	return wait != nil || r.isOnDisk(p)
}

// locateInBlock is locate for an offset in p's chunk, which is not in memory. If it returns neither e nor wait nor err,
// the chunk has to be loaded.
func (r *Reader) locateInBlock(p Place, offset int64, d demand) (block Place, e *entry, at int,
	wait <-chan struct{}, err error) {
	// One block for each consumer is enough for its first record. More would each take a request.
	isFirst := d.isSeek && r.chunks.holdsNothing(d.claim)
	blocks, wait, err := r.blocksFrom(p, offset, isFirst)
	if len(blocks) == 0 {
		return p, nil, 0, wait, err
	}

	block = blocks[0]
	e = r.chunks.get(block.key())
	if e != nil {
		at = segment.FindBatch(e.data, offset)
		if at == len(e.data) { // compaction has removed its last offsets
			r.chunks.finished(e.key)
			return p, nil, 0, nil, nil
		}
		return block, e, at, nil, nil
	}

	if isFirst || r.isAtHand(block) {
		wait, _, err = r.startLoad(block, d)
	}
	return p, nil, 0, wait, err
}

// downloadAround is download for a chunk of which some blocks are known.
func (r *Reader) downloadAround(p Place, blocks []Place, known [][]byte, ranges int) ([]byte, error) {
	start, length := p.Table.StoredRange(p.Chunk)
	stored := make([]byte, length)
	storedOf := func(first, last Place) (offset int64, _ []byte) {
		offset, _ = first.Table.StoredRange(first.Chunk)
		lastOffset, lastLength := last.Table.StoredRange(last.Chunk)
		return offset, stored[offset-start : lastOffset+lastLength-start]
	}

	// Each run of missing blocks is one read.
	reads, ctx := errgroup.WithContext(r.ctx)
	for from := 0; from < len(blocks); from++ {
		to := from
		for to < len(blocks) && known[to] == nil {
			to++
		}
		if to > from {
			offset, run := storedOf(blocks[from], blocks[to-1])
			reads.Go(func() error { return r.readStored(ctx, p.Row(), offset, run, ranges) })
		}
		from = to
	}
	err := reads.Wait()
	if err != nil {
		return nil, err
	}

	data := stored
	if p.Table.StoredEnds != nil {
		data = make([]byte, p.chunk().Length)
	}
	for i, block := range blocks {
		content := known[i]
		if content == nil {
			_, own := storedOf(block, block)
			content, err = r.decode(block, own)
		}
		if err != nil {
			return nil, err
		}
		copy(data[block.chunk().Position-p.chunk().Position:], content)
	}
	return data, nil
}
