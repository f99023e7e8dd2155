package skipindex

import (
	"bytes"
	"errors"
	"math"
	"math/bits"
	"slices"

	"varve/commitlog/record"
	"varve/metadata"
)

const (
	// ChunkBytes is the size at which a chunk ends, at the next batch.
	ChunkBytes = 4 << 20
	// MaxMemory bounds the bytes for building one filter. It is enough for about 80 million distinct keys.
	MaxMemory = 256 << 20
)

// A Builder makes the skip index of one segment.
type Builder struct {
	// Skew is commitlog.Sealed.TimestampSkew. It spares decompressing batches, and changes no result. It may be nil.
	Skew func(record.Batch) (ms int64, known bool)

	footer
	chunkBytes int

	hashes []uint64 // of the open set; nil: no more keys are taken
	bits   uint8
	out    []byte
	room   int // the max length of out before the footer
}

// bitsFor keeps the rate of false positives of a segment about the same if it has several sets.
func bitsFor(records int64) uint8 {
	return uint8(min(minBits+bits.Len64(uint64(records/maxSetKeys)), maxBits))
}

// FilterMemory returns how many bytes it takes at most to build the key filter of so many records.
func FilterMemory(records int64) int64 {
	records = min(max(records, 0), math.MaxInt32) + 1
	filter := set{Keys: uint32(records), Bits: bitsFor(records)}.maxBytes() + 1024 // each set has some padding
	return min(filter+8*min(records, maxSetKeys), MaxMemory)
}

// NewBuilder returns a Builder for the segment row, which has so many records. It builds a key filter in about memory
// bytes, or none if that is 0. With less than FilterMemory the filter may cover only the first offsets.
func NewBuilder(row *metadata.RemoteSegment, records, memory int64) *Builder {
	b := &Builder{bits: bitsFor(records)}
	b.header = header{Content: contentOf(row), Seed: row.TopicPartition.TopicID}
	if memory > 0 {
		keys := min(max(records, 0)+1, maxSetKeys)
		if memory < FilterMemory(records) {
			keys = min(keys, memory/4/8+1)
		}
		b.hashes, b.room = make([]uint64, 0, keys), int(max(memory-8*keys, 0))
		b.out = make([]byte, 0, b.room+b.room/128+tailBytes)
	}
	return b
}

// SetChecksum gives the CRC-32C of the segment, if the row of NewBuilder did not have it yet.
func (b *Builder) SetChecksum(crc uint32) { b.header.Content.CRC32C = crc }

// Add takes the next batch, whose checksum and offsets the caller has checked.
func (b *Builder) Add(batch record.Batch) {
	if len(b.chunks) == 0 || b.chunkBytes >= ChunkBytes {
		b.chunks, b.chunkBytes = append(b.chunks, chunk{Min: math.MaxInt64, Max: math.MinInt64}), 0
	}
	b.chunkBytes += len(batch)
	c := &b.chunks[len(b.chunks)-1]
	c.End = batch.LastOffset() + 1

	if lowest, ok := b.minByHeader(batch, c.Min); ok && b.hashes == nil {
		c.Min = lowest
		c.Max = max(c.Max, batch.MaxTimestamp())
		return
	}

	err := walk(batch, func(r *record.Record) {
		timestamp := r.Timestamp(batch)
		c.Min, c.Max = min(c.Min, timestamp), max(c.Max, timestamp)
		if b.hashes != nil && !batch.Control() {
			b.addKey(r, r.Offset(batch))
		}
	})

	// An imported batch may not decode here, but in a client. It must not hold up uploads.
	if err != nil {
		c.Min, c.Max, b.hashes = math.MinInt64, math.MaxInt64, nil
		b.sets, b.blocks, b.out = nil, nil, nil
	}
}

// minByHeader returns the minimum of soFar and the timestamps of batch. ok is false if only the records tell.
func (b *Builder) minByHeader(batch record.Batch, soFar int64) (lowest int64, ok bool) {
	// The base timestamp is that of the first record, or a delete horizon.
	base := batch.BaseTimestamp()
	single := batch.Count() == 1 && base == batch.MaxTimestamp() && batch.LastOffsetDelta() == 0 &&
		!batch.DeleteHorizon()
	if single || batch.LogAppendTime() && batch.Count() > 0 {
		return min(soFar, batch.MaxTimestamp()), true
	}
	if b.Skew == nil {
		return 0, false
	}

	// With records out of order, only a batch that may lower the minimum is read: mostly the first few of a chunk.
	skew, known := b.Skew(batch)
	return min(soFar, base), known && (skew == 0 || base-skew >= soFar)
}

var (
	errOffsets   = errors.New("the offsets of the records are out of order")
	schemaHeader = []string{"__key_schema_id"}
)

// walk visits the records of a batch without holding a large one.
func walk(batch record.Batch, visit func(*record.Record)) error {
	last := int32(-1)
	return batch.Peek(hashedBytes, schemaHeader, func(r *record.Record) error {
		if r.OffsetDelta <= last || r.OffsetDelta > batch.LastOffsetDelta() {
			return errOffsets
		}
		last = r.OffsetDelta
		visit(r)
		return nil
	})
}

// hasSchemaKey is true for all keys that serde.Frame parses. It is a part of the stored format.
func hasSchemaKey(r *record.Record) bool {
	return len(r.Key) >= 5 && r.Key[0] <= 1 || r.LastHeader(schemaHeader[0]) != nil
}

// hasJSONKey is true for all keys that recordkey.Plain decodes. It is a part of the stored format.
func hasJSONKey(r *record.Record) bool {
	const space = " \t\r\n"
	key := r.Key[:min(len(r.Key), hashedBytes)]
	rest := bytes.TrimLeft(key, space)
	if len(rest) == 0 {
		return len(key) == hashedBytes
	}
	inside := bytes.TrimLeft(rest[1:], space)
	return rest[0] == '[' || rest[0] == '{' && (len(inside) == 0 || inside[0] == '"' || inside[0] == '}')
}

func (b *Builder) addKey(r *record.Record, offset int64) {
	if len(b.hashes) == cap(b.hashes) {
		if b.deduplicate(); len(b.hashes) > cap(b.hashes)/2 && !b.endSet(offset) {
			return
		}
	}
	b.header.SchemaKeys = b.header.SchemaKeys || hasSchemaKey(r)
	if b.json != jsonSome && hasJSONKey(r) {
		b.json = jsonSome
	}
	b.hashes = append(b.hashes, HashKey(b.header.Seed, r.Key))
}

func (b *Builder) deduplicate() {
	slices.Sort(b.hashes)
	b.hashes = slices.Compact(b.hashes)
}

// endSet encodes the deduplicated hashes of the records below offset end. Without room for them the filter ends.
func (b *Builder) endSet(end int64) bool {
	s := set{End: end, Keys: uint32(len(b.hashes)), Bits: b.bits}
	if s.maxBytes() > int64(b.room-len(b.out)) {
		b.hashes = nil
		return false
	}
	out, blocks := s.encode(b.out, b.hashes)
	b.out, b.sets, b.blocks, b.hashes = out, append(b.sets, s), append(b.blocks, blocks...), b.hashes[:0]
	return true
}

// Finish returns the skip index, nil without batches, and a lower bound of all timestamps in ms. That is exact unless
// a batch does not decode, and math.MaxInt64 without records. b must not be used afterwards.
func (b *Builder) Finish() (index []byte, minTimestamp int64) {
	if minTimestamp = math.MaxInt64; len(b.chunks) == 0 {
		return nil, minTimestamp
	}
	b.chunks[len(b.chunks)-1].End = b.header.Content.End
	for _, c := range b.chunks {
		minTimestamp = min(minTimestamp, c.Min)
	}
	if b.hashes != nil {
		b.deduplicate()
		b.endSet(b.header.Content.End)
	}
	if len(b.sets) > 0 && b.json == jsonUnknown {
		b.json = jsonNone
	}
	return b.appendTo(b.out), minTimestamp
}
