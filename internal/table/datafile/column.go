package datafile

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sort"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table/iceberg"
)

// A Column takes the values of one field. What is not set is null, or zero if the field is required.
//
//	struct: Begin; set Children; End
//	list:   Begin; for each element { set Children[0]; Next }; End
//	map:    Begin; for each entry { set Children[0] and Children[1]; Next }; End
//
// Siblings may be set in any order, and several may be open at once.
//
// The Column repairs what engines would refuse. Of a member that is set or begun twice, and of a repeated map key, the
// last wins. An entry without a key is dropped. Invalid UTF-8 becomes U+FFFD. A decoder that prefers a bad row checks
// for these itself.
type Column struct {
	Field    iceberg.Field
	Children []*Column // mirrors Field.Fields

	// A slot is a place for a value: the number of a row, or of an element of the nearest list or map above. Only
	// values are stored, so a null costs neither time nor memory.
	values []value // by slot
	data   []byte  // of a leaf, in Parquet's plain encoding, but with a byte for each boolean
	slot   *int32  // the slot that is being set
	next   int32   // of a list, a map or the root: the slot of its children
	size   *int    // bytes in the whole tree

	physical
	repeated bool
	required []*Column // among Children
	path     []*Column // from the top level down to this column
	def, rep byte      // the definition level of a value, and the repetition level of its elements
	cursor   int       // in values, while levels are made
	min, max [16]byte  // of a decimal
}

// A value begins at start: a position in data, or the slot of its first element.
type value struct{ slot, start int32 }

// What a value and a slot count as memory, beside data. A slot will need levels.
const valueBytes, slotBytes = 8, 4

// IsSet reports whether the column has a value in the current row or element.
func (c *Column) IsSet() bool { return len(c.values) > 0 && c.values[len(c.values)-1].slot == *c.slot }

// SetNull takes back what was set, also a struct, list or map that is still open.
func (c *Column) SetNull() { c.truncate(*c.slot) }

// add begins a value that has n bytes of data.
func (c *Column) add(n int) {
	if c.IsSet() {
		c.SetNull()
	}
	c.values = append(c.values, value{*c.slot, c.end()})
	*c.size += valueBytes + n
}

// end is where the next value starts. No column has both data and elements.
func (c *Column) end() int32 { return int32(len(c.data)) + c.next }

func (c *Column) start(i int) int32 {
	if i == len(c.values) {
		return c.end()
	}
	return c.values[i].start
}

// plain returns the encoding of a leaf's values [i, j).
func (c *Column) plain(i, j int) []byte { return c.data[c.start(i):c.start(j)] }

// search returns the index of the first value at or after slot.
func (c *Column) search(slot int32) int {
	if n := len(c.values); n == 0 || c.values[n-1].slot < slot {
		return n
	} else if int(slot) < n && c.values[slot].slot == slot { // no null before it
		return int(slot)
	}
	return sort.Search(len(c.values), func(i int) bool { return c.values[i].slot >= slot })
}

// find returns the index of the value in a slot, and false for a null.
func (c *Column) find(slot int32) (int, bool) {
	i := c.search(slot)
	return i, i < len(c.values) && c.values[i].slot == slot
}

// at returns a leaf's value in a slot without its length, and nil for a null.
func (c *Column) at(slot int32) []byte {
	i, ok := c.find(slot)
	if !ok {
		return nil
	} else if c.typ == format.ByteArray {
		return c.plain(i, i+1)[4:]
	}
	return c.plain(i, i+1)
}

// Bytes returns the string or binary that is set in the current row or element, or nil. It is not a copy.
func (c *Column) Bytes() []byte { return c.at(*c.slot) }

// Len returns the number of elements or entries of a list or map that is set in the current row, and has ended.
func (c *Column) Len() int { return int(c.next - c.values[len(c.values)-1].start) }

// Element returns one of the Len scalar elements or keys, or nil for a null. Integers are in little-endian order. It
// is not a copy.
func (c *Column) Element(i int) []byte {
	return c.Children[0].at(c.values[len(c.values)-1].start + int32(i))
}

// SetBool sets a boolean.
func (c *Column) SetBool(v bool) {
	c.add(1)
	c.data = append(c.data, 0)
	if v {
		c.data[len(c.data)-1] = 1
	}
}

// SetInt sets an int, a date or a long.
func (c *Column) SetInt(v int32) { c.SetLong(int64(v)) }

// SetLong sets a long or a timestamp, or an int or a date that v fits.
func (c *Column) SetLong(v int64) {
	c.add(c.width)
	if c.width == 4 {
		c.data = binary.LittleEndian.AppendUint32(c.data, uint32(v))
	} else {
		c.data = binary.LittleEndian.AppendUint64(c.data, uint64(v))
	}
}

// SetFloat sets a float or a double.
func (c *Column) SetFloat(v float32) { c.SetDouble(float64(v)) }

// SetDouble sets a double, or a float that v fits.
func (c *Column) SetDouble(v float64) {
	if c.width == 4 {
		c.SetLong(int64(math.Float32bits(float32(v))))
	} else {
		c.SetLong(int64(math.Float64bits(v)))
	}
}

// SetBytes sets a string or a binary to a copy of v; nil is empty. It returns false if it replaced invalid UTF-8.
func (c *Column) SetBytes(v []byte) bool { return setBytes(c, v) }

// SetString is SetBytes for a string.
func (c *Column) SetString(v string) bool { return setBytes(c, v) }

func setBytes[T string | []byte](c *Column, v T) bool {
	c.add(4 + len(v))
	c.data = binary.LittleEndian.AppendUint32(c.data, uint32(len(v)))
	c.data = append(c.data, v...)
	if text := c.data[len(c.data)-len(v):]; c.text && !utf8.Valid(text) {
		c.SetBytes(bytes.ToValidUTF8(text, []byte("\uFFFD")))
		return false
	}
	return true
}

// SetDecimal sets a decimal from its unscaled value in big-endian two's complement, of any length. If that exceeds
// the precision, it sets nothing and returns false.
func (c *Column) SetDecimal(unscaled []byte) bool {
	var v [16]byte
	if unscaled = trimSign(unscaled); len(unscaled) > len(v) {
		return false
	}
	if len(unscaled) > 0 && int8(unscaled[0]) < 0 {
		for i := range v {
			v[i] = 0xff
		}
	}
	copy(v[len(v)-len(unscaled):], unscaled)
	switch {
	case compareSigned(v[:], c.min[:]) < 0 || compareSigned(v[:], c.max[:]) > 0:
		return false
	case c.typ == format.FixedLenByteArray:
		c.add(c.width)
		c.data = append(c.data, v[len(v)-c.width:]...)
	default:
		c.SetLong(int64(binary.BigEndian.Uint64(v[8:])))
	}
	return true
}

// Begin opens a struct, a list or a map.
func (c *Column) Begin() { c.add(0) }

// Next ends an element of a list, or an entry of a map.
func (c *Column) Next() {
	if c.Field.Kind == iceberg.Map && !c.Children[0].IsSet() {
		c.Children[1].SetNull()
		return
	}
	c.fillRequired()
	c.advance(1)
}

// advance adds n slots.
func (c *Column) advance(n int32) {
	c.next += n
	*c.size += slotBytes * int(n)
}

// End closes a struct, a list or a map.
func (c *Column) End() {
	if !c.repeated {
		c.fillRequired()
	} else if c.Field.Kind == iceberg.Map {
		c.dropRepeatedKeys()
	}
}

func (c *Column) fillRequired() {
	for _, child := range c.required {
		switch {
		case child.IsSet():
		case child.Children != nil:
			child.Begin()
			child.End()
		default:
			child.add(child.width)
			child.data = append(child.data, make([]byte, child.width)...)
		}
	}
}

func (c *Column) dropRepeatedKeys() {
	first, keys := c.values[len(c.values)-1].start, c.Children[0]
	// Every entry has a key, so a key's index is its slot.
	compare := func(a, b int32) int { return bytes.Compare(keys.plain(int(a), int(a)+1), keys.plain(int(b), int(b)+1)) }
	kept := make([]int32, 0, 64)
	for slot := c.next - 1; slot >= first; slot-- {
		kept = append(kept, slot)
	}
	slices.SortStableFunc(kept, compare)
	kept = slices.CompactFunc(kept, func(a, b int32) bool { return compare(a, b) == 0 })
	if len(kept) == int(c.next-first) {
		return
	}
	slices.Sort(kept)
	entries := newTree(c.Field.Fields)
	for _, slot := range kept {
		entries.appendElements(c, slot, slot+1)
	}
	c.Begin()
	c.appendElements(&entries.Column, 0, entries.next)
}

// truncate removes the values at and after slot.
func (c *Column) truncate(slot int32) {
	i := c.search(slot)
	start := c.start(i)
	*c.size -= valueBytes * (len(c.values) - i)
	c.values = c.values[:i]
	if c.repeated {
		c.advance(start - c.next)
		slot = start
	} else {
		*c.size -= len(c.data) - int(start)
		c.data = c.data[:start]
	}
	for _, child := range c.Children {
		child.truncate(slot)
	}
}

// appendElements appends the rows or elements [lo, hi) of src, which has the same fields.
func (c *Column) appendElements(src *Column, lo, hi int32) {
	for k, child := range c.Children {
		child.appendSlots(src.Children[k], lo, hi)
	}
	c.advance(hi - lo)
}

func (c *Column) appendSlots(src *Column, lo, hi int32) {
	i, j := src.search(lo), src.search(hi)
	shift := c.end() - src.start(i)
	for _, v := range src.values[i:j] {
		c.values = append(c.values, value{v.slot - lo + *c.slot, v.start + shift})
	}
	*c.size += valueBytes * (j - i)
	if c.repeated {
		c.appendElements(src, src.start(i), src.start(j))
		return
	}
	c.data = append(c.data, src.plain(i, j)...)
	*c.size += len(src.plain(i, j))
	for k, child := range c.Children {
		child.appendSlots(src.Children[k], lo, hi)
	}
}
