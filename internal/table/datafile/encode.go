package datafile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	pageBytes     = 512 << 10 // a page ends with the row that reaches it; a dictionary stays below
	maxDictionary = 1 << 13   // entries
)

// An encoder has the scratch space for writing column chunks.
type encoder struct {
	zstd               *zstd.Encoder
	defs, reps         []byte
	runs, body, packed []byte
	distinct           Column // the dictionary
	indexes            []int32
	hashed             [2 * maxDictionary]uint16 // index in distinct, plus one
}

var (
	seed     = maphash.MakeSeed()
	encoders = sync.Pool{New: func() any {
		z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithEncoderCRC(false), zstd.WithWindowSize(pageBytes)) // the options are valid
		return &encoder{zstd: z}
	}}
)

func (e *encoder) release() {
	if cap(e.body)+cap(e.defs) <= 4*pageBytes {
		encoders.Put(e)
	}
}

// writeChunk writes the rows [lo, hi) of the leaf c, and describes them in chunk.
func (e *encoder) writeChunk(w *Writer, chunk *format.ColumnMetaData, c *Column, lo, hi int32) {
	end, from, to := 0, lo, hi
	for _, n := range c.path {
		if n.cursor, end = n.search(from), n.search(to); n.repeated {
			from, to = n.start(n.cursor), n.start(end)
		}
	}
	first, encoding := c.cursor, format.Plain
	chunk.Type, chunk.Codec, chunk.Encoding = c.typ, format.Zstd, []format.Encoding{format.RLE, format.Plain}
	if e.buildDictionary(c, first, end) {
		encoding = format.RLEDictionary
		chunk.Encoding, chunk.DictionaryPageOffset = append(chunk.Encoding, encoding), w.Size()
		e.writePage(w, chunk, e.distinct.data, &format.PageHeader{Type: format.DictionaryPage,
			DictionaryPageHeader: thrift.New(format.DictionaryPageHeader{NumValues: int32(len(e.distinct.values))})})
	}
	if c.rep == 0 && encoding == format.RLEDictionary && !c.isFloat() { // NaNs must be counted
		chunk.Statistics = e.distinct.statistics(0, len(e.distinct.values))
	} else if c.rep == 0 {
		chunk.Statistics = c.statistics(first, end)
	}
	chunk.DataPageOffset = w.Size()
	for lo < hi {
		i := c.cursor
		lo = e.pageLevels(c, lo, hi)
		e.body = e.body[:0]
		w.fail(e.appendLevels(e.reps, c.rep))
		w.fail(e.appendLevels(e.defs, c.def))
		switch plain := c.plain(i, c.cursor); {
		case encoding == format.RLEDictionary:
			var err error
			width := max(1, bits.Len(uint(len(e.distinct.values)-1)))
			e.runs, err = (&rle.Encoding{BitWidth: width}).EncodeInt32(e.runs, e.indexes[i-first:c.cursor-first])
			w.fail(err)
			e.body = append(append(e.body, byte(width)), e.runs...)
		case c.typ == format.Boolean:
			for k, bit := range plain {
				if k%8 == 0 {
					e.body = append(e.body, 0)
				}
				e.body[len(e.body)-1] |= bit << (k % 8)
			}
		default:
			e.body = append(e.body, plain...)
		}
		nulls := int64(len(e.defs) - (c.cursor - i))
		chunk.NumValues += int64(len(e.defs))
		chunk.Statistics.NullCount += nulls
		e.writePage(w, chunk, e.body, &format.PageHeader{DataPageHeader: thrift.New(format.DataPageHeader{
			NumValues: int32(len(e.defs)), Encoding: encoding, Statistics: format.Statistics{NullCount: nulls},
			DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE})})
	}
	if c.cursor != end {
		w.fail(fmt.Errorf("field %q was set while its parent was not open", c.Field.Name))
	}
}

// buildDictionary reports whether the values [i, j) of c repeat enough for a dictionary. It gives up early.
func (e *encoder) buildDictionary(c *Column, i, j int) bool {
	if c.typ == format.Boolean || j-i < 16 {
		return false
	}
	d, limit := &e.distinct, min(maxDictionary, (j-i)/3)
	d.physical, d.values, d.data, e.indexes = c.physical, d.values[:0], d.data[:0], e.indexes[:0]
	clear(e.hashed[:])
	const mask = 2*maxDictionary - 1
	for ; i < j; i++ {
		v := c.plain(i, i+1)
		h := maphash.Bytes(seed, v) & mask
		for e.hashed[h] != 0 && !bytes.Equal(v, d.plain(int(e.hashed[h])-1, int(e.hashed[h]))) {
			h = (h + 1) & mask
		}
		if e.hashed[h] == 0 {
			if len(d.values) >= min(limit, 64+len(e.indexes)*7/8) || len(d.data)+len(v) > pageBytes {
				return false
			}
			d.values = append(d.values, value{start: d.end()})
			d.data = append(d.data, v...)
			e.hashed[h] = uint16(len(d.values))
		}
		e.indexes = append(e.indexes, int32(e.hashed[h])-1)
	}
	return true
}

// pageLevels makes the levels of the page that begins with row, and returns the row after the page.
func (e *encoder) pageLevels(c *Column, row, hi int32) int32 {
	e.defs, e.reps = e.defs[:0], e.reps[:0]
	// Most columns have a value in every row, and fit one page.
	if end, n := c.search(hi), int(hi-row); c.rep == 0 && len(c.plain(c.cursor, end)) <= pageBytes &&
		!slices.ContainsFunc(c.path, func(p *Column) bool { return p.search(hi)-p.cursor != n }) {
		e.defs, c.cursor = append(e.defs, bytes.Repeat([]byte{c.def}, n)...), end
		return hi
	}
	top, limit := c.path[0], int(c.start(c.cursor))+pageBytes
	for row < hi && int(c.start(c.cursor))+len(e.defs) < limit {
		next := hi
		if top.cursor < len(top.values) {
			next = min(hi, top.values[top.cursor].slot)
		}
		if next > row {
			e.defs = append(e.defs, make([]byte, next-row)...)
			e.reps = append(e.reps, make([]byte, next-row)...)
			row = next
			continue
		}
		e.slotLevels(c.path, row, 0, 0)
		row++
	}
	return row
}

// slotLevels appends the levels of one slot of path[0], and moves the cursors past its values.
func (e *encoder) slotLevels(path []*Column, slot int32, def, rep byte) {
	for depth, c := range path {
		if c.cursor == len(c.values) || c.values[c.cursor].slot != slot {
			break
		}
		c.cursor++
		def = c.def
		if !c.repeated {
			continue
		}
		element, end := c.start(c.cursor-1), c.start(c.cursor)
		if element == end {
			break
		}
		for ; element < end; element, rep = element+1, c.rep {
			e.slotLevels(path[depth+1:], element, def+1, rep)
		}
		return
	}
	e.defs = append(e.defs, def)
	e.reps = append(e.reps, rep)
}

func (e *encoder) appendLevels(levels []byte, maxLevel byte) (err error) {
	if maxLevel > 0 {
		e.runs, err = (&rle.Encoding{BitWidth: bits.Len8(maxLevel)}).EncodeLevels(e.runs, levels)
		e.body = append(binary.LittleEndian.AppendUint32(e.body, uint32(len(e.runs))), e.runs...)
	}
	return err
}

func (e *encoder) writePage(w *Writer, chunk *format.ColumnMetaData, body []byte, h *format.PageHeader) {
	e.packed = e.zstd.EncodeAll(body, slices.Grow(e.packed[:0], e.zstd.MaxEncodedSize(len(body))))
	h.UncompressedPageSize, h.CompressedPageSize = int32(len(body)), int32(len(e.packed))
	h.CRC = int32(crc32.ChecksumIEEE(e.packed))
	header := w.marshal(h)
	w.write(header)
	w.write(e.packed)
	chunk.TotalUncompressedSize += int64(len(header) + len(body))
	chunk.TotalCompressedSize += int64(len(header) + len(e.packed))
}
