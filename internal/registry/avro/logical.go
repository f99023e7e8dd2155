package avro

import (
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// maxDigits bounds decimals, whose conversion takes more than linear time. It is Postgres's largest precision.
const maxDigits = 1000

// A logicalType gives a type another JSON form. At most one of time, uuid and precision is set.
type logicalType struct {
	time             *timeType
	uuid             bool // as a fixed; as a string it needs no conversion
	precision, scale int  // of a decimal
}

// logicalTypeOf ignores unknown and invalid logical types, as the specification demands.
func logicalTypeOf(n *node) logicalType {
	text, _ := attribute[string](n.props, "logicalType")
	if t := timeTypes[text]; t != nil && t.kind == n.kind {
		return logicalType{time: t}
	}
	if text == "decimal" && (n.kind == kindBytes || n.size > 0 && n.size <= maxDigits) {
		precision, ok := n.props.count("precision")
		scale, scaleOK := n.props.count("scale")
		_, hasScale := n.props.lookup("scale")
		if ok && scaleOK == hasScale && scale <= precision && precision <= maxDigits {
			return logicalType{precision: precision, scale: scale}
		}
	}
	return logicalType{uuid: text == "uuid" && n.size == 16}
}

// logicalKeys returns the properties of a logical type that Java finds valid. Normalization puts them first.
func logicalKeys(n *node) []string {
	text, _ := attribute[string](n.props, "logicalType")
	fits := n.kind == kindBytes || float64(n.logical.precision) <= math.Log10(2)*float64(8*n.size-1)
	switch decimal := n.logical.precision > 0 && fits; {
	case decimal && n.logical.scale > 0:
		return []string{"logicalType", "precision", "scale"}
	case decimal:
		return []string{"logicalType", "precision"}
	case n.logical.time != nil, text == "uuid",
		text == "duration" && n.size == 12, text == "big-decimal" && n.kind == kindBytes:
		return []string{"logicalType"}
	}
	return nil
}

type timeType struct {
	kind   kind
	unit   time.Duration
	layout string
}

const day = 24 * time.Hour

var timeTypes = map[string]*timeType{
	"date":                   {kindInt, day, time.DateOnly},
	"time-millis":            {kindInt, time.Millisecond, "15:04:05.000"},
	"time-micros":            {kindLong, time.Microsecond, "15:04:05.000000"},
	"timestamp-millis":       {kindLong, time.Millisecond, "2006-01-02T15:04:05.000Z07:00"},
	"timestamp-micros":       {kindLong, time.Microsecond, "2006-01-02T15:04:05.000000Z07:00"},
	"timestamp-nanos":        {kindLong, time.Nanosecond, "2006-01-02T15:04:05.000000000Z07:00"},
	"local-timestamp-millis": {kindLong, time.Millisecond, "2006-01-02T15:04:05.000"},
	"local-timestamp-micros": {kindLong, time.Microsecond, "2006-01-02T15:04:05.000000"},
	"local-timestamp-nanos":  {kindLong, time.Nanosecond, "2006-01-02T15:04:05.000000000"},
}

func (t *timeType) hasDate() bool { return strings.HasPrefix(t.layout, time.DateOnly) }

func (t *timeType) instant(count int64) time.Time {
	if t.unit == day {
		return time.Unix(count*int64(day/time.Second), 0).UTC()
	}
	perSecond := int64(time.Second / t.unit)
	return time.Unix(count/perSecond, count%perSecond*int64(t.unit)).UTC()
}

// append prints a count of units as a string, or as a number if the layout cannot express it.
func (t *timeType) append(out []byte, count int64) []byte {
	at := t.instant(count)
	if at.Year() < 0 || at.Year() > 9999 || !t.hasDate() && (count < 0 || count >= int64(day/t.unit)) {
		return strconv.AppendInt(out, count, 10)
	}
	return append(at.AppendFormat(append(out, '"'), t.layout), '"')
}

func (t *timeType) parse(text string) (int64, error) {
	seconds, rest, _ := strings.Cut(t.layout, ".") // without a fraction in the layout, Parse accepts any
	at, err := time.Parse(seconds+strings.TrimLeft(rest, "0"), strings.Replace(text, " ", "T", 1))
	if err != nil {
		example := time.Date(2026, 12, 31, 23, 59, 0, 0, time.UTC).Format(t.layout)
		return 0, fmt.Errorf("expected a number or a string like %q, got %.40q", example, text)
	}
	if !t.hasDate() {
		at = at.AddDate(1970, 0, 0)
	}
	count := at.Unix() / int64(day/time.Second)
	if t.unit != day {
		count = at.Unix()*int64(time.Second/t.unit) + int64(at.Nanosecond())/int64(t.unit)
	}
	if !t.instant(count).Equal(at) {
		return 0, fmt.Errorf("%.40q is out of range, or more precise than %v", text, t.unit)
	}
	return count, nil
}

// AppendDecimal prints a big-endian two's complement integer, with scale digits after the point.
func AppendDecimal(out, data []byte, scale int) []byte {
	number := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		number.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))), number)
		out = append(out, '-')
	}
	digits := number.String()
	if scale == 0 {
		return append(out, digits...)
	}
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	point := len(digits) - scale
	return append(out, digits[:point]+"."+digits[point:]...)
}

var decimalSyntax = regexp.MustCompile(`^([-+]?)(\d+)(?:\.(\d+))?(?:[eE]([-+]?\d{1,4}))?$`)

// unscaled returns a number times 10^scale, if that is an integer of at most precision digits.
func unscaled(text string, precision, scale int) (string, bool) {
	if len(text) > 2*maxDigits {
		return "", false
	}
	parts := decimalSyntax.FindStringSubmatch(text)
	if parts == nil {
		return "", false
	}
	exponent, _ := strconv.Atoi(parts[4])
	digits := strings.TrimRight(parts[2]+parts[3], "0")
	zeros := len(parts[2]) + exponent + scale - len(digits)
	if digits = strings.TrimLeft(digits, "0"); digits == "" {
		return "0", true
	}
	if zeros < 0 || len(digits)+zeros > precision {
		return "", false
	}
	return parts[1] + digits + strings.Repeat("0", zeros), true
}

// decimalBytes returns a decimal in two's complement, in at least the size of n.
func decimalBytes(n *node, text string) ([]byte, error) {
	digits, ok := unscaled(text, n.logical.precision, n.logical.scale)
	if !ok {
		return nil, fmt.Errorf("expected a decimal with at most %d digits before the point and %d after it, got %.40q",
			n.logical.precision-n.logical.scale, n.logical.scale, text)
	}
	number, _ := new(big.Int).SetString(digits, 10)
	var sign byte
	if number.Sign() < 0 {
		sign = 0xff
		number.Not(number)
	}
	data := number.FillBytes(make([]byte, max(n.size, number.BitLen()/8+1)))
	for i := range data {
		data[i] ^= sign
	}
	return data, nil
}

func appendUUID(out, data []byte) []byte {
	return fmt.Appendf(out, `"%x-%x-%x-%x-%x"`, data[:4], data[4:6], data[6:8], data[8:10], data[10:])
}

func uuidBytes(text string) ([]byte, error) {
	data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(data) != 16 {
		return nil, fmt.Errorf("expected a UUID, got %.40q", text)
	}
	return data, nil
}
