package datafile

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

var errPage = errors.New("a page does not match its header")

var decompressor = sync.OnceValue(func() *zstd.Decoder {
	z, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(2*maxRowBytes)) // the option is valid
	return z
})

func chunkOffset(chunk *format.ColumnMetaData) int64 {
	return cmp.Or(chunk.DictionaryPageOffset, chunk.DataPageOffset)
}

// decode fills the empty tree t with the columns of g that it has, by field id.
func (r *reader) decode(g *format.RowGroup, t *tree) error {
	var d decoder
	for i, l := range r.leaves {
		c, chunk := t.byID[l.id], &g.Columns[i].MetaData
		if c == nil {
			continue
		}
		pages, err := r.read(chunkOffset(chunk), chunk.TotalCompressedSize, 0)
		if err != nil {
			return err
		}
		d.from, d.to, d.dictionary, d.levels = l.physical, c, d.dictionary[:0], 0
		// A parent gets its values from the first of its leaves.
		d.filled = slices.IndexFunc(c.path, func(n *Column) bool { return len(n.values) == 0 })
		for _, n := range c.path {
			*n.slot = -1
		}
		for len(pages) > 0 && err == nil {
			pages, err = d.page(pages)
		}
		for _, n := range c.path {
			if n.repeated {
				n.next++
			}
		}
		if t.next++; err != nil || int64(t.next) != g.NumRows || d.levels != chunk.NumValues {
			return damaged(fmt.Sprintf("field %q: %v", c.Field.Name, cmp.Or(err, errPage)))
		}
	}
	return nil
}

// A decoder turns the pages of a column chunk into values of a leaf and its parents.
type decoder struct {
	from             physical
	to               *Column
	filled           int   // the columns of to.path that have their values already
	levels           int64 // so far
	dictionary       [][]byte
	body, defs, reps []byte
	indexes          []int32
}

// page decodes the first of pages, and returns the others.
func (d *decoder) page(pages []byte) (rest []byte, err error) {
	var h format.PageHeader
	in := compact.NewReaderFromBytes(pages)
	if err := thrift.NewDecoder(in).Decode(&h); err != nil {
		return nil, err
	}
	packed, rest := cut(pages[in.BytesRead():], int(h.CompressedPageSize))
	if int32(crc32.ChecksumIEEE(packed)) != h.CRC {
		return nil, errors.New("a page's checksum is wrong")
	}
	if d.body, err = decompressor().DecodeAll(packed, d.body[:0]); err != nil {
		return nil, err
	}
	if h.Type != format.DictionaryPage {
		if (h.DataPageHeader.V.Encoding == format.RLEDictionary) != (len(d.dictionary) > 0) {
			return nil, errPage
		}
		return rest, d.dataPage(d.body, int(h.DataPageHeader.V.NumValues))
	}
	for body := slices.Clone(d.body); len(body) > 0; {
		var v []byte
		v, body = d.cutValue(body)
		d.dictionary = append(d.dictionary, v)
	}
	return rest, nil
}

func (d *decoder) dataPage(body []byte, n int) (err error) {
	c := d.to
	if body, err = cutLevels(&d.reps, body, c.rep, n); err != nil {
		return err
	}
	if body, err = cutLevels(&d.defs, body, c.def, n); err != nil {
		return err
	}
	if len(d.dictionary) > 0 {
		if d.indexes, err = new(rle.DictionaryEncoding).DecodeInt32(d.indexes, body); err != nil {
			return err
		}
	}
	d.levels += int64(n)
	k := 0 // values so far
	for i := range n {
		var def, rep byte
		if c.def > 0 {
			def = d.defs[i]
		}
		if c.rep > 0 {
			rep = d.reps[i]
		}
		if d.move(def, rep); def < c.def {
			continue
		}
		var v []byte
		switch {
		case len(d.dictionary) > 0:
			if k < len(d.indexes) && uint(d.indexes[k]) < uint(len(d.dictionary)) {
				v = d.dictionary[d.indexes[k]]
			}
		case c.typ != format.Boolean:
			v, body = d.cutValue(body)
		case k/8 < len(body):
			v = []byte{body[k/8] >> (k % 8) & 1}
		}
		if k++; v == nil {
			return errPage
		}
		d.set(v)
	}
	return nil
}

// move steps to the slot that two levels describe, and adds the parents that begin there.
func (d *decoder) move(def, rep byte) {
	path := d.to.path
	if rep == 0 {
		*path[0].slot++
	}
	for depth, c := range path[:len(path)-1] {
		if def < c.def {
			return
		}
		begins := rep < c.rep || rep == c.rep && !c.repeated
		if begins && depth >= d.filled {
			v := value{slot: *c.slot}
			if c.repeated {
				v.start = c.next + 1
			}
			c.values = append(c.values, v)
			*c.size += valueBytes
		}
		if c.repeated && rep <= c.rep && def > c.def {
			if c.next++; depth >= d.filled {
				*c.size += slotBytes
			}
		}
	}
}

func (d *decoder) set(v []byte) {
	switch c := d.to; {
	case d.from.width == c.width:
		c.add(len(v))
		c.data = append(c.data, v...)
	case c.decimal:
		c.SetDecimal(d.from.icebergValue(v))
	case c.isFloat():
		c.SetDouble(float(v))
	default:
		c.SetLong(integer(v))
	}
}

// cut splits b after n bytes. Both parts are nil if it has fewer.
func cut(b []byte, n int) (first, rest []byte) {
	if n < 0 || n > len(b) {
		return nil, nil
	}
	return b[:n], b[n:]
}

// cutArray cuts off a length and the bytes that it counts.
func cutArray(b []byte) (first, rest []byte) {
	if len(b) < 4 {
		return nil, nil
	}
	return cut(b, 4+int(binary.LittleEndian.Uint32(b)))
}

func (d *decoder) cutValue(b []byte) (first, rest []byte) {
	if d.from.typ == format.ByteArray {
		return cutArray(b)
	}
	return cut(b, d.from.width)
}

func cutLevels(levels *[]byte, body []byte, maxLevel byte, n int) (rest []byte, err error) {
	if maxLevel == 0 {
		return body, nil
	}
	runs, rest := cutArray(body)
	if runs == nil {
		return nil, errPage
	}
	*levels, err = (&rle.Encoding{BitWidth: bits.Len8(maxLevel)}).DecodeLevels(*levels, runs[4:])
	if len(*levels) < n {
		return nil, errPage
	}
	return rest, err
}
