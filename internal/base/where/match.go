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

// Check is Match, and also reports whether the value has failed because it is not JSON. A tombstone, which is nil,
// just does not match. Check is safe for concurrent use, and does not allocate for JSON with ordinary numbers.
func (all Clause) Check(value []byte) (matches, unreadable bool) {
	switch {
	case len(all) == 0:
		return true, false
	case value == nil:
		return false, false
	case !jsontext.Value(value).IsValid(lenient...):
		return false, true
	}

	s := scanners.Get().(*scanner)
	defer scanners.Put(s)
	for i := range all {
		field := value[skipSpace(value, 0):]
		for _, step := range all[i].path {
			field = s.child(field, step)
		}
		if field == nil || !all[i].holds(s.text(field), field[0] == '"') {
			return false, false
		}
	}
	return true, false
}

// holds compares the text of a field.
func (c *comparison) holds(text []byte, isString bool) bool {
	var field number
	numeric := false
	if c.numeric {
		field, numeric = parseNumber(text)
	}

	if !strings.ContainsAny(c.operator, "<>") {
		equal := bytes.Equal(text, c.text) && (isString || !c.quoted) ||
			numeric && !isString && field.compare(&c.number) == 0
		return equal != (c.operator == "!=")
	}
	var order int
	switch {
	case numeric:
		order = field.compare(&c.number)
	case isString && !c.numeric:
		order = bytes.Compare(text, c.text)
	default:
		return false
	}
	return order < 0 && c.operator[0] == '<' || order > 0 && c.operator[0] == '>' ||
		order == 0 && strings.HasSuffix(c.operator, "=")
}
