package datafile

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"
)

// boundBytes is where the bounds of strings and binaries are truncated.
const boundBytes = 16

// statistics returns the bounds of the values [i, j). There are none if one is NaN: some engines sort NaN above
// everything, and would skip rows that match.
func (c *Column) statistics(i, j int) (s format.Statistics) {
	var lower, upper []byte
	s.NaNCount.Valid = c.isFloat()
	for ; i < j; i++ {
		v := c.plain(i, i+1)
		if c.typ == format.ByteArray {
			v = v[4:]
		}
		switch {
		case c.isFloat() && math.IsNaN(float(v)):
			s.NaNCount.V++
		case lower == nil:
			lower, upper = v, v
		case c.compare(v, upper) >= 0:
			upper = v
		case c.compare(v, lower) < 0:
			lower = v
		}
	}
	if lower == nil || s.NaNCount.V > 0 {
		return s
	}
	if s.MaxValue = c.prefix(upper); len(upper) > boundBytes {
		if s.MaxValue = c.successor(s.MaxValue); s.MaxValue == nil {
			return s
		}
	}
	s.MinValue = c.prefix(lower)
	s.IsMinValueExact.Set(len(lower) <= boundBytes)
	s.IsMaxValueExact.Set(len(upper) <= boundBytes)
	// A bound of zero must cover -0 and +0.
	if c.isFloat() && float(lower) == 0 {
		s.MinValue[c.width-1] = 0x80
	}
	if c.isFloat() && float(upper) == 0 {
		s.MaxValue[c.width-1] = 0
	}
	return s
}

// prefix returns a truncated copy of v.
func (p physical) prefix(v []byte) []byte {
	n := min(len(v), boundBytes)
	for p.text && n < len(v) && !utf8.RuneStart(v[n]) {
		n--
	}
	return bytes.Clone(v[:n])
}

// successor turns v into a value above all that begin with v. It returns nil if it finds none.
func (p physical) successor(v []byte) []byte {
	for i := len(v) - 1; i >= 0; i-- {
		if !p.text && v[i] < 0xff {
			return append(v[:i], v[i]+1)
		}
		if r, _ := utf8.DecodeRune(v[i:]); p.text && utf8.RuneStart(v[i]) && utf8.ValidRune(r+1) {
			return utf8.AppendRune(v[:i], r+1)
		}
	}
	return nil
}

func (p physical) compare(a, b []byte) int {
	switch p.typ {
	case format.Int32, format.Int64:
		return cmp.Compare(integer(a), integer(b))
	case format.Float, format.Double:
		return cmp.Compare(float(a), float(b))
	case format.FixedLenByteArray:
		return compareSigned(a, b)
	}
	return bytes.Compare(a, b)
}

// compareSigned compares big-endian integers of one length.
func compareSigned(a, b []byte) int {
	return cmp.Or(cmp.Compare(int8(a[0]), int8(b[0])), bytes.Compare(a, b))
}

// trimSign returns the shortest form of a big-endian integer.
func trimSign(v []byte) []byte {
	for len(v) > 1 && int8(v[0]) == int8(v[1])>>7 {
		v = v[1:]
	}
	return v
}

// icebergValue returns a copy of v in Iceberg's binary form, which differs from Parquet's for decimals.
func (p physical) icebergValue(v []byte) []byte {
	if v = append([]byte{}, v...); !p.decimal {
		return v
	}
	if p.typ != format.FixedLenByteArray {
		slices.Reverse(v)
	}
	return trimSign(v)
}

func integer(v []byte) int64 {
	if len(v) == 4 {
		return int64(int32(binary.LittleEndian.Uint32(v)))
	}
	return int64(binary.LittleEndian.Uint64(v))
}

func float(v []byte) float64 {
	if len(v) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(v)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(v))
}
