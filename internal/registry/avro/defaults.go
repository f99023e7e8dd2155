package avro

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
)

// defaultChecker checks defaults by Java's rules. They are laxer than the encoder's: any string passes as a symbol or
// as a fixed, and schemas in use rely on that.
type defaultChecker struct {
	budget int // steps left; nested unions multiply the attempts
}

// check sets the normalized defaults of a record's fields.
func (c *defaultChecker) check(record *node, lenient bool) error {
	for _, f := range record.fields {
		if !f.hasDefault {
			continue
		}
		normalized, fits := c.normalize(f.typ, f.defaultValue)
		switch path := record.name.short + "." + f.name; {
		case fits:
			f.normalizedDefault = normalized
		case lenient:
			f.normalizedDefault = f.defaultValue
		case c.budget < 0:
			return inField(path, fmt.Errorf("the default is %w", errTooComplex))
		default:
			return inField(path, fmt.Errorf("the default, %s, does not fit %s", describe(f.defaultValue), f.typ))
		}
	}
	return nil
}

// normalize returns value with its numbers rounded to their types, and whether it fits n.
func (c *defaultChecker) normalize(n *node, value any) (normalized any, fits bool) {
	if c.budget -= cost(n, value); c.budget < 0 {
		return nil, false
	}
	for _, branch := range n.branches {
		if normalized, fits := c.normalize(branch, value); fits {
			return normalized, true
		}
	}
	switch n.kind {
	case kindNull:
		fits = value == nil
	case kindBoolean:
		_, fits = value.(bool)
	case kindString, kindBytes, kindEnum, kindFixed:
		_, fits = value.(string)
	case kindInt, kindLong:
		number, _ := value.(json.Number)
		_, err := strconv.ParseInt(string(number), 10, n.bits())
		fits = err == nil
	case kindFloat, kindDouble:
		text, ok := floatText(value)
		number, _ := strconv.ParseFloat(text, 64) // infinite if out of range
		if n.kind == kindFloat {
			number = float64(float32(number))
		}
		return javaFloat(number, n.bits()), ok
	case kindArray:
		items, ok := value.([]any)
		items = slices.Clone(items)
		for i := 0; ok && i < len(items); i++ {
			items[i], ok = c.normalize(n.element, items[i])
		}
		return items, ok
	case kindMap, kindRecord:
		return c.normalizeObject(n, value)
	}
	return value, fits
}

func (c *defaultChecker) normalizeObject(n *node, value any) (any, bool) {
	members, ok := value.(object)
	members = slices.Clone(members)
	given := make([]bool, len(n.fields))
	for i, m := range members {
		typ := n.element
		if at, known := n.index[m.key]; known {
			typ, given[at] = n.fields[at].typ, true
		}
		if ok && typ != nil {
			members[i].value, ok = c.normalize(typ, m.value)
		}
	}
	for i, f := range n.fields {
		ok = ok && (given[i] || f.hasDefault)
	}
	return members, ok
}

// cost estimates the steps to match a value with a type, without those of nested values.
func cost(n *node, value any) int {
	steps := 1 + len(n.fields) + len(n.branches)
	switch value := value.(type) {
	case string:
		steps += len(value) / 16
	case json.Number:
		steps += len(value) / 4
	case []any:
		steps += len(value)
	case object:
		for _, m := range value {
			steps += 1 + len(m.key)/16
		}
	}
	return steps
}

// bits returns the width of a numeric type.
func (n *node) bits() int {
	if n.kind == kindInt || n.kind == kindFloat {
		return 32
	}
	return 64
}

// floatText returns the text of a number, or of a string that stands for a number which JSON lacks.
func floatText(value any) (string, bool) {
	if text, ok := value.(string); ok {
		return text, text == "NaN" || text == "Infinity" || text == "-Infinity"
	}
	number, ok := value.(json.Number)
	return string(number), ok
}
