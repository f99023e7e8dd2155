package jsonrow

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
	"varve/internal/table/rowvalue"
)

const (
	maxDigits     = columns.MaxPrecision
	exactDigits   = 15 // a double keeps any number with so many
	nanosEnd      = len("2006-01-02T15:04:05.999999999")
	secondsPerDay = 24 * 60 * 60
)

// An encoding is how Kafka Connect writes a type that JSON lacks.
type encoding struct {
	base64, variableScale bool
	decimal               bool // with a fixed scale, as base64 or as a number
	scale                 int
	ieee                  bool // a float or double, which its text identifies; also NaN and the infinities
	time                  *rowvalue.TimeType
}

// nonFinite has the strings that Jackson writes in place of numbers.
var nonFinite = map[string]float64{"NaN": math.NaN(), "Infinity": math.Inf(1), "-Infinity": math.Inf(-1)}

func isNumber(raw []byte) bool { return raw[0] == '-' || raw[0] >= '0' && raw[0] <= '9' }

func isInteger(k iceberg.Kind) bool { return k == iceberg.Long || k == iceberg.Int }

// scalar reports whether n takes a value that is not null.
func (r *reader) scalar(n *node, raw []byte) bool {
	switch {
	case n.isJSON:
		return n.column.SetBytes(raw)
	case n.variableScale:
		var v struct {
			Scale int
			Value []byte
		}
		return json.Unmarshal(raw, &v) == nil && v.Value != nil && setDecimal(n, v.Value, v.Scale)
	case raw[0] == '"':
		return r.text(n, r.unquote(raw))
	case isNumber(raw):
		return r.number(n, raw)
	case n.kind == iceberg.Boolean && (raw[0] == 't' || raw[0] == 'f'):
		n.column.SetBool(raw[0] == 't')
		return true
	}
	return false
}

func setDecimal(n *node, unscaled []byte, scale int) bool {
	return new(rowvalue.NewBudget(unscaled)).SetDecimal(n.column, unscaled, scale) == nil
}

func (r *reader) text(n *node, text []byte) bool {
	switch {
	case n.takesText():
		return n.column.SetBytes(text)
	case n.base64:
		b, err := base64.StdEncoding.AppendDecode(nil, text)
		if n.decimal {
			return err == nil && len(b) > 0 && setDecimal(n, b, n.scale)
		}
		return err == nil && n.column.SetBytes(b)
	case n.ieee:
		v, ok := nonFinite[string(text)]
		if ok {
			n.column.SetDouble(v)
		}
		return ok
	case n.time != nil && n.time.Encoding == "string":
		if micros, exact, ok := rowvalue.ParseTimestamp(text); ok {
			n.column.SetLong(micros)
			r.inexact = r.inexact || !exact
			return true
		}
	}
	t, kind := parseTime(text)
	switch {
	case kind == iceberg.Date && (n.kind == iceberg.Timestamp || n.kind == iceberg.Timestamptz):
		n.column.SetLong(t.UnixMicro())
	case kind != n.kind && (n.time == nil || kind != iceberg.Timestamptz || n.time.Encoding != "string"):
		return false
	case kind == iceberg.Date:
		n.column.SetLong(t.Unix() / secondsPerDay)
	default:
		n.column.SetLong(t.UnixMicro())
		r.inexact = r.inexact || t.Nanosecond()%1000 != 0
	}
	return true
}

// parseTime reads a date or a time of RFC 3339. Other text has the kind String.
func parseTime(text []byte) (t time.Time, kind iceberg.Kind) {
	switch {
	case len(text) < len(time.DateOnly) || text[4] != '-':
	case len(text) == len(time.DateOnly):
		if t, err := time.Parse(time.DateOnly, string(text)); err == nil && t.Year() > 0 {
			return t, iceberg.Date
		}
	case len(text) > nanosEnd && bytes.ContainsAny(text[nanosEnd+1:], "Z+-"): // package time drops further digits
	case t.UnmarshalText(strictTime(text)) == nil && t.UTC().Year() > 0 && t.UTC().Year() <= 9999:
		return t, iceberg.Timestamptz
	}
	return t, iceberg.String
}

// strictTime rewrites Python's space before the hour, and Java's offset without a colon.
func strictTime(text []byte) []byte {
	if i := len(time.DateOnly); text[i] == ' ' {
		text = slices.Concat(text[:i], []byte("T"), text[i+1:])
	}
	if i := len(text) - len("+0000"); text[i] == '+' || text[i] == '-' {
		text = slices.Concat(text[:i+3], []byte(":"), text[i+3:])
	}
	return text
}

func (r *reader) number(n *node, raw []byte) bool {
	switch {
	case n.kind == iceberg.Double || n.kind == iceberg.Float:
		return r.float(n, raw)
	case n.decimal:
		v, ok := new(big.Int).SetString(scaled(raw, n.scale, rowvalue.MaxDigits), 10)
		return ok && setDecimal(n, rowvalue.TwosComplement(v), n.scale)
	case n.kind == iceberg.Decimal:
		v, ok := new(big.Int).SetString(scaled(raw, n.column.Field.Scale, maxDigits), 10)
		return ok && n.column.SetDecimal(rowvalue.TwosComplement(v))
	case !isInteger(n.kind) && (n.time == nil || n.time.Encoding == "string"):
		return false
	}

	v, err := strconv.ParseInt(string(raw), 10, 64)
	if err != nil { // such as 1.0 or 1e3
		v, err = strconv.ParseInt(scaled(raw, 0, maxDigits), 10, 64)
	}
	if err != nil || v != int64(int32(v)) && (n.kind == iceberg.Int || n.kind == iceberg.Date) {
		return false
	}
	if n.time != nil {
		r.inexact = r.inexact || n.time.Unit == time.Nanosecond && v%1000 != 0
		var ok bool
		if v, ok = n.time.Value(v); !ok {
			return false
		}
	}
	n.column.SetLong(v)
	return true
}

// float sets the nearest value, which is exact if it prints as the same number.
func (r *reader) float(n *node, raw []byte) bool {
	bits := 64
	if n.kind == iceberg.Float {
		bits = 32
	}
	v, err := strconv.ParseFloat(string(raw), bits)
	if err != nil {
		return false
	}
	n.column.SetDouble(v)
	if tiny := v*v == 0; !n.ieee && (bits == 32 || len(raw) > exactDigits || tiny) {
		if r.scratch = strconv.AppendFloat(r.scratch[:0], v, 'f', -1, bits); !bytes.Equal(r.scratch, raw) {
			want, _ := significant(raw)
			got, _ := significant(r.scratch)
			r.inexact = r.inexact || got != want
		}
	}
	return true
}

// significant returns a number's digits without sign and outer zeros, and the power of ten to multiply them by.
func significant(raw []byte) (digits string, exponent int64) {
	mantissa, power, ok := strings.Cut(strings.ToLower(string(raw)), "e")
	if ok {
		exponent, _ = strconv.ParseInt(power, 10, 32) // saturates
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	all := strings.TrimLeft(whole+fraction, "-0")
	digits = strings.TrimRight(all, "0")
	return digits, exponent + int64(len(all)-len(digits)-len(fraction))
}

// scaled returns a number times 10^scale, or "" if that is no integer of at most limit digits.
func scaled(raw []byte, scale int, limit int64) string {
	digits, zeros := significant(raw)
	switch zeros += int64(scale); {
	case digits == "":
		return "0"
	case zeros < 0 || int64(len(digits))+zeros > limit:
		return ""
	case raw[0] == '-':
		digits = "-" + digits
	}
	return digits + strings.Repeat("0", int(zeros))
}
