package segment

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
)

// ChunkTarget is the size (bytes) at which a chunk ends, at the next batch: one GET, one checksum,
// one cache entry. Smaller wastes requests, larger wastes the memory that each consumer needs.
const ChunkTarget = 4 << 20

// A Chunk is a run of whole batches of a segment: [Position, Position+Length) of its bytes, as they
// are before any compression.
type Chunk struct {
	Position     commitlog.Position
	Length       int32
	FirstOffset  int64 // of its first batch
	MaxTimestamp int64 // ms, -1 without records
	CRC32C       uint32
}

// end returns the position behind the last byte of the chunk.
func (c Chunk) end() commitlog.Position { return c.Position.Add(int64(c.Length)) }

// A Summary is what one pass over a segment's bytes tells.
type Summary struct {
	Chunks       []Chunk
	CRC32C       uint32 // of all bytes
	MaxTimestamp int64  // ms, -1 without records
	Epochs       []commitlog.EpochEntry
	// Whole is true if every offset of the segment has its record: compaction has taken none.
	Whole bool
	// StoredEnds is that of Bundle, if the bytes were read from a compressed object.
	StoredEnds []int64

	blocks       []Chunk
	pieces       []Chunk // see pieceSums
	blockEnds    []int64 // as StoredEnds
	recompressed bool    // some batch is: see isRecompressed
	records      int64
}

// The errors of Summarize for a damaged batch.
var (
	ErrDamaged   = errors.New("CRC does not match")
	ErrDisplaced = errors.New("a batch is not where its header says")
)

// Summarize reads the bytes of a sealed segment once and cuts them into chunks. They must be whole,
// sound batches: damage must not become what the bucket has. What no CRC covers is checked as well:
// base offsets by the batches around them and the segment's offsets, leader epochs by the history
// epochs.
func Summarize(log io.ReaderAt, segment commitlog.SegmentInfo, epochs []commitlog.EpochEntry) (Summary, error) {
	return summarize(log, segment, epochs, nil)
}

// summarize is Summarize, and calls visit with each sound batch unless that is nil.
func summarize(log io.ReaderAt, segment commitlog.SegmentInfo, epochs []commitlog.EpochEntry,
	visit func(record.Batch)) (Summary, error) {
	s := Summary{MaxTimestamp: -1, Whole: true}
	size := commitlog.Position(segment.Bytes)
	next := segment.BaseOffset
	in := bufio.NewReaderSize(io.NewSectionReader(log, 0, segment.Bytes), 256<<10)
	header := make([]byte, record.HeaderSize)

	// The bytes are read once for two checksums: of the block and of the batch.
	part := &pieceSums{}
	own := crc32.New(objstore.Castagnoli)
	all := io.MultiWriter(part, own)
	var current bytes.Buffer
	if visit != nil {
		all = io.MultiWriter(all, &current)
	}

	var chunkStart commitlog.Position
	for at := commitlog.Position(0); at < size; {
		if _, err := io.ReadFull(in, header); err != nil {
			return Summary{}, fmt.Errorf("batch header at %d of %d: %w", at, size, err)
		}
		batch := record.Batch(header)
		length := int64(binary.BigEndian.Uint32(header[8:])) + record.LogOverhead
		if length < record.HeaderSize || at.Add(length) > size {
			return Summary{}, fmt.Errorf("%w: batch at %d of %d has %d bytes", ErrDisplaced, at, size, length)
		}
		if err := inPlace(batch, next, segment.EndOffset, epochs); err != nil {
			return Summary{}, fmt.Errorf("batch at %d of %d: %w", at, size, err)
		}
		s.Whole = s.Whole && batch.BaseOffset() == next && batch.Count() == batch.LastOffsetDelta()+1
		s.recompressed = s.recompressed || isRecompressed(batch)
		next = batch.LastOffset() + 1

		// A chunk that has reached its size ends before this batch, and so does a block that has no room for it.
		if at-chunkStart >= ChunkTarget {
			chunkStart = at
		}
		if at == chunkStart || int64(s.blocks[len(s.blocks)-1].Length)+length > MaxBlockBytes {
			s.endBlock(part)
			s.blocks = append(s.blocks, Chunk{Position: at, FirstOffset: batch.BaseOffset(), MaxTimestamp: -1})
		}
		c := &s.blocks[len(s.blocks)-1]
		if n := len(s.Epochs); n == 0 || s.Epochs[n-1].Epoch != batch.LeaderEpoch() {
			s.Epochs = append(s.Epochs, commitlog.EpochEntry{Epoch: batch.LeaderEpoch(),
				StartOffset: batch.BaseOffset()})
		}

		// The batch's CRC covers its header in part, that of the block covers all of it.
		_, _ = part.Write(header) // hashes do not fail
		own.Reset()
		own.Write(header[record.ChecksummedFrom:])
		current.Reset()
		current.Write(header)
		if err := passOn(all, in, length-record.HeaderSize); err != nil {
			return Summary{}, fmt.Errorf("batch at %d: %w", at, err)
		}
		if own.Sum32() != batch.CRC() {
			return Summary{}, fmt.Errorf("%w: batch at %d of %d", ErrDamaged, at, size)
		}
		if visit != nil {
			visit(current.Bytes())
		}

		if batch.Count() > 0 {
			s.records += int64(batch.Count())
			c.MaxTimestamp = max(c.MaxTimestamp, batch.MaxTimestamp())
		}
		c.Length += int32(length)
		at = at.Add(length)
	}

	s.endBlock(part)
	s.pieces = part.pieces
	s.Chunks = joinBlocks(s.blocks)
	for _, c := range s.Chunks {
		s.MaxTimestamp = max(s.MaxTimestamp, c.MaxTimestamp)
	}
	s.CRC32C = JoinedCRC(s.Chunks)
	s.Whole = s.Whole && next == segment.EndOffset
	return s, nil
}

// passOn is io.CopyN out of the buffer of in. That would allocate another one for each batch.
func passOn(w io.Writer, in *bufio.Reader, n int64) error {
	for n > 0 {
		// Peek fills an empty buffer. Asking for no more than it has then moves no bytes in it.
		if _, err := in.Peek(1); err != nil {
			return err
		}
		some, _ := in.Peek(int(min(n, int64(in.Buffered()))))
		if _, err := w.Write(some); err != nil {
			return err
		}
		_, _ = in.Discard(len(some)) // they are in the buffer
		n -= int64(len(some))
	}
	return nil
}

// inPlace checks the fields of a batch's header that its CRC does not cover: its offsets lie in
// [next, end), and its leader epoch is the history's.
func inPlace(b record.Batch, next, end int64, epochs []commitlog.EpochEntry) error {
	if first, last := b.BaseOffset(), b.LastOffset(); first < next || last < first || last >= end {
		return fmt.Errorf("%w: offsets %d to %d where [%d, %d) is left", ErrDisplaced, first, last, next, end)
	}
	if epoch := EpochAt(epochs, b.BaseOffset()); epoch >= 0 && epoch != b.LeaderEpoch() {
		return fmt.Errorf("%w: leader epoch %d at offset %d, %d in the history", ErrDisplaced, b.LeaderEpoch(),
			b.BaseOffset(), epoch)
	}
	return nil
}

// endBlock gives the last block its checksum.
func (s *Summary) endBlock(sums *pieceSums) {
	if n := len(s.blocks); n > 0 {
		s.blocks[n-1].CRC32C = sums.endBlock()
	}
}

// ChunkOf returns the index of the chunk that holds offset; offsets before the first chunk belong
// to it.
func ChunkOf(chunks []Chunk, offset int64) int {
	return max(0, sort.Search(len(chunks), func(i int) bool { return chunks[i].FirstOffset > offset })-1)
}

// ChunkSince returns the index of the first chunk from i on that has a timestamp of at least ts, or
// len(chunks).
func ChunkSince(chunks []Chunk, i int, ts int64) int {
	n := slices.IndexFunc(chunks[i:], func(c Chunk) bool { return c.MaxTimestamp >= ts })
	if n < 0 {
		return len(chunks)
	}
	return i + n
}

// SizeOf returns the bytes of all chunks of run.
func SizeOf(run []Chunk) (bytes int64) {
	for i := range run {
		bytes += int64(run[i].Length)
	}
	return bytes
}
