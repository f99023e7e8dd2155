package where

import (
	"bytes"
	"strings"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
)

// lenient accepts the texts that encoding/json does.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

var scanners = sync.Pool{New: func() any { return new(scanner) }}

// Match reports whether a value meets all comparisons. A field that is missing meets none.
func (all Clause) Match(value []byte) bool {
	matches, _ := all.Check(value)
	return matches
}

// Check is Match, and also reports whether it is unknown if the value is wanted: it is not JSON, or it fails only
// because a field cannot be ordered against its operand. A tombstone, which is nil, just does not match. Check is safe
// for concurrent use, and does not allocate for JSON with ordinary numbers.
func (all Clause) Check(value []byte) (matches, unknown bool) {
	switch {
	case len(all) == 0:
		return true, false
	case value == nil:
		return false, false
	case !IsJSON(value):
		return false, true
	}

	s := scanners.Get().(*scanner)
	defer scanners.Put(s)
	for i := range all {
		field := value[skipSpace(value, 0):]
		for _, step := range all[i].path {
			field = s.child(field, step)
		}
		if field == nil {
			return false, false
		}

		holds, isComparable := all[i].holds(s.text(field), field[0] == '"')
		if isComparable && !holds {
			return false, false
		}
		unknown = unknown || !isComparable
	}
	return !unknown, unknown
}

// IsJSON reports whether a Clause can read value.
func IsJSON(value []byte) bool { return jsontext.Value(value).IsValid(lenient...) }

// holds compares the text of a field. isComparable is false if the operator needs an order, and there is none.
func (c *comparison) holds(text []byte, isString bool) (holds, isComparable bool) {
	var field number
	if c.numeric {
		field, _ = parseNumber(text)
	}
	numeric := field.isJSON

	if !strings.ContainsAny(c.operator, "<>") {
		equal := bytes.Equal(text, c.text) && (isString || !c.quoted) ||
			numeric && !isString && field.compare(&c.number) == 0
		return equal != (c.operator == "!="), true
	}
	var order int
	switch {
	case numeric:
		order = field.compare(&c.number)
	case isString && !c.number.isJSON: // an operand such as 007 may be a text
		order = bytes.Compare(text, c.text)
	default:
		return false, false
	}
	return order < 0 && c.operator[0] == '<' || order > 0 && c.operator[0] == '>' ||
		order == 0 && strings.HasSuffix(c.operator, "="), true
}
