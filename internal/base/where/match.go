package where

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"sync"
)

// lenient accepts the texts that encoding/json does.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

var scanners = sync.Pool{New: func() any { return new(scanner) }}

// Match reports whether a value meets all conditions. A field that is missing meets no comparison.
func (all Clause) Match(value []byte) bool {
	matches, _ := all.Check(value)
	return matches
}

// Check is Match, and also reports whether it is unknown if the value is wanted: it is not JSON, or it fails only
// because a field cannot be compared with its operand. A tombstone, which is nil, just does not match. Check is safe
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
	result := s.checkAll(all, value[skipSpace(value, 0):])
	return result == isTrue, result == isUnknown
}

// A truth is one of SQL's three. In this order, "and" is the minimum and "or" the maximum.
type truth int8

const (
	isFalse truth = iota
	isUnknown
	isTrue
)

func truthOf(holds bool) truth {
	if holds {
		return isTrue
	}
	return isFalse
}

func (s *scanner) checkAll(all Clause, value []byte) truth {
	result := isTrue
	for i := 0; i < len(all) && result != isFalse; i++ {
		if all[i].alternatives != nil {
			result = min(result, s.checkAny(all[i].alternatives, value))
		} else {
			result = min(result, s.compare(&all[i].comparison, value))
		}
	}
	return result
}

func (s *scanner) checkAny(alternatives []Clause, value []byte) truth {
	result := isFalse
	for i := 0; i < len(alternatives) && result != isTrue; i++ {
		result = max(result, s.checkAll(alternatives[i], value))
	}
	return result
}

func (s *scanner) compare(c *comparison, value []byte) truth {
	field := value
	for _, step := range c.path {
		field = s.child(field, step)
	}
	switch {
	case field == nil:
		return isFalse
	case c.operator == containsOperator:
		return s.contains(c, field)
	}
	return c.holds(s.text(field), field[0] == '"')
}

// contains looks for the operand in a string, or for an equal item in an array. Null contains nothing.
func (s *scanner) contains(c *comparison, field []byte) truth {
	switch field[0] {
	case '"':
		return truthOf(bytes.Contains(s.text(field), c.text))
	case '[':
		return truthOf(s.hasItem(c, field))
	case 'n':
		return isFalse
	}
	return isUnknown
}

func (s *scanner) hasItem(c *comparison, array []byte) bool {
	for at := skipSpace(array, 1); array[at] != ']'; {
		end := skipValue(array, at)
		if c.holds(s.text(array[at:end]), array[at] == '"') == isTrue {
			return true
		}
		at = skipComma(array, end)
	}
	return false
}

// IsJSON reports whether a Clause can read value.
func IsJSON(value []byte) bool { return jsontext.Value(value).IsValid(lenient...) }

// holds compares the text of a field, or for contains that of an item. The result is unknown if the operator needs an
// order, and there is none.
func (c *comparison) holds(text []byte, isString bool) truth {
	var field number
	if c.numeric {
		field, _ = parseNumber(text)
	}
	numeric := field.isJSON

	if !strings.ContainsAny(c.operator, "<>") {
		equal := bytes.Equal(text, c.text) && (isString || !c.quoted) ||
			numeric && !isString && field.compare(&c.number) == 0
		return truthOf(equal != (c.operator == "!="))
	}
	var order int
	switch {
	case numeric:
		order = field.compare(&c.number)
	case isString && !c.number.isJSON: // an operand such as 007 may be a text
		order = bytes.Compare(text, c.text)
	default:
		return isUnknown
	}
	return truthOf(order < 0 && c.operator[0] == '<' || order > 0 && c.operator[0] == '>' ||
		order == 0 && strings.HasSuffix(c.operator, "="))
}
