package datafile

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table/iceberg"
)

const microsPerDay = int64(24 * time.Hour / time.Microsecond)

// target returns the id of the field that gets the values of a struct's member.
func (c *Column) target() int { return cmp.Or(c.Field.CastTo, c.Field.ID) }

// castRows appends the decoded rows [lo, hi), and moves the values of variants to their fields.
func (w *rewriter) castRows(lo, hi int32) {
	var rest *Column
	var cast []*Column
	for _, from := range w.decoded.Children {
		switch to := w.Column(from.target()); {
		case to.isRest():
			rest, cast = to, slices.Insert(cast, 0, from)
		case w.casts[to.Field.ID]:
			cast = append(cast, from)
		case from.Field.CastTo == 0:
			to.appendSlots(from, lo, hi)
		}
	}
	for row := lo; row < hi; row++ {
		for _, from := range cast {
			w.inexact = false
			if w.cast(w.Column(from.target()), from, row); w.inexact && rest != nil {
				w.keepExact(rest, from, row)
			}
		}
		w.rows.advance(1)
	}
}

// keepExact adds a top-level value to the row's kafka_rest, unless that has it already.
func (w *rewriter) keepExact(rest, from *Column, row int32) {
	var members map[string]json.RawMessage
	text := []byte{'{'}
	if old := rest.Bytes(); json.Unmarshal(old, &members) == nil && len(members) > 0 {
		text = append(bytes.Clone(old[:len(old)-1]), ',')
	}
	if name := w.nameOf(from); members[name] == nil {
		text = append(appendQuoted(text, []byte(name)), ':')
		rest.SetBytes(append(w.appendJSON(text, from, row), '}'))
	}
}

func (w *rewriter) nameOf(member *Column) string {
	if name, ok := w.decoded.byID[member.target()].Field.SourceName(); ok {
		return name
	}
	return member.Field.Name
}

// cast sets a column to the value in a slot of another, unless that is null. Package columns says which casts occur.
func (w *rewriter) cast(to, from *Column, slot int32) {
	i, ok := from.find(slot)
	switch {
	case !ok:
	case to.Field.Kind == iceberg.Struct:
		to.Begin()
		for _, member := range from.Children {
			w.cast(w.Column(member.target()), member, slot)
		}
		to.End()
	case to.repeated:
		to.Begin()
		for element := from.start(i); element < from.start(i+1); element++ {
			for k, part := range from.Children {
				w.cast(to.Children[k], part, element)
			}
			to.Next()
		}
		to.End()
	case to.physical == from.physical && to.Field.Scale == from.Field.Scale && to.Field.IsJSON() == from.Field.IsJSON():
		to.add(len(from.plain(i, i+1)))
		to.data = append(to.data, from.plain(i, i+1)...)
	case to.typ == format.ByteArray:
		text := w.appendJSON(nil, from, slot)
		if unquoted, err := jsontext.AppendUnquote(nil, text); err == nil {
			text = unquoted
		}
		to.SetBytes(text)
	default:
		w.castNumber(to, from, from.at(slot))
	}
}

func (w *rewriter) castNumber(to, from *Column, v []byte) {
	switch {
	case from.isFloat():
		to.SetDouble(float(v))
	case to.isFloat() && !from.decimal && math.Abs(float64(integer(v))) < 1<<53:
		to.SetDouble(float64(integer(v)))
	case to.isFloat():
		exact := from.rational(v)
		nearest, _ := exact.Float64()
		printed, _ := new(big.Rat).SetString(strconv.FormatFloat(nearest, 'g', -1, 64))
		to.SetDouble(nearest)
		w.inexact = w.inexact || printed.Cmp(exact) != 0
	case to.decimal:
		unscaled := new(big.Rat).Mul(from.rational(v), new(big.Rat).SetInt(powerOfTen(to.Field.Scale))).Num()
		to.SetDecimal(unscaled.Mod(unscaled, new(big.Int).Lsh(big.NewInt(1), 128)).FillBytes(make([]byte, 16)))
	case from.Field.Kind != iceberg.Date:
		to.SetLong(integer(v))
	case max(integer(v), -integer(v)) > math.MaxInt64/microsPerDay: // infinity
		to.SetLong(int64(cmp.Compare(integer(v), 0)) * math.MaxInt64)
	default:
		to.SetLong(integer(v) * microsPerDay)
	}
}

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// rational returns a value of an integer or a decimal.
func (c *Column) rational(v []byte) *big.Rat {
	n := new(big.Int)
	if c.typ == format.FixedLenByteArray {
		n.Sub(n.SetBytes(v), new(big.Int).Lsh(big.NewInt(int64(v[0]>>7)), uint(8*len(v))))
	} else {
		n.SetInt64(integer(v))
	}
	return new(big.Rat).SetFrac(n, powerOfTen(c.Field.Scale))
}

// appendJSON leaves out null members, and prints a union as its branch.
func (w *rewriter) appendJSON(b []byte, c *Column, slot int32) []byte {
	i, ok := c.find(slot)
	if !ok {
		return append(b, "null"...)
	} else if c.Children == nil {
		return c.appendScalar(b, c.at(slot))
	}
	start, brackets := len(b), "{}"
	switch c.Field.Kind {
	case iceberg.Struct:
		for _, member := range c.Children {
			if _, set := member.find(slot); set && slices.Contains(c.Field.Sources, iceberg.UnionSource) {
				return w.appendJSON(b, member, slot)
			} else if set {
				b = w.appendJSON(append(appendQuoted(append(b, ','), []byte(w.nameOf(member))), ':'), member, slot)
			}
		}
	case iceberg.List:
		brackets = "[]"
		for element := c.start(i); element < c.start(i+1); element++ {
			b = w.appendJSON(append(b, ','), c.Children[0], element)
		}
	default:
		for entry := c.start(i); entry < c.start(i+1); entry++ {
			key := w.appendJSON(nil, c.Children[0], entry)
			if key[0] != '"' {
				key = appendQuoted(nil, key)
			}
			b = w.appendJSON(fmt.Appendf(b, ",%s:", key), c.Children[1], entry)
		}
	}
	if len(b) == start {
		return append(b, brackets...)
	}
	b[start] = brackets[0] // in place of the first comma
	return append(b, brackets[1])
}

func (c *Column) appendScalar(b, v []byte) []byte {
	switch c.Field.Kind {
	case iceberg.Boolean:
		return strconv.AppendBool(b, v[0] != 0)
	case iceberg.Int, iceberg.Long:
		return strconv.AppendInt(b, integer(v), 10)
	case iceberg.Float, iceberg.Double:
		if text, err := json.Marshal(float(v)); err == nil {
			return append(b, text...)
		}
		v = fmt.Append(nil, float(v)) // NaN or infinite
	case iceberg.Decimal:
		return append(b, c.rational(v).FloatString(c.Field.Scale)...)
	case iceberg.Date:
		v = time.Unix(integer(v)*(microsPerDay/1e6), 0).UTC().AppendFormat(nil, time.DateOnly)
	case iceberg.Timestamp:
		v = time.UnixMicro(integer(v)).UTC().AppendFormat(nil, "2006-01-02T15:04:05.999999")
	case iceberg.Timestamptz:
		v = time.UnixMicro(integer(v)).UTC().AppendFormat(nil, time.RFC3339Nano)
	case iceberg.Binary:
		v = base64.StdEncoding.AppendEncode(nil, v)
	default:
		if c.Field.IsJSON() {
			return append(b, v...)
		}
	}
	return appendQuoted(b, v)
}

func appendQuoted(b, text []byte) []byte {
	b, _ = jsontext.AppendQuote(b, text) // columns have valid UTF-8
	return b
}
