package jsonrow

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
)

// The members that a Sample counts: of one object, and below the top level.
const (
	maxSampledMembers = 10 * maxMembers
	maxSampledFields  = 10 * maxFields
)

// A Sample chooses types for the members of JSON objects. The zero value is empty.
type Sample struct {
	Split bool // its shapes are for columns.MergeSplit

	scanner
	declared map[int]encoding
	root     counts
	fields   int
	room     int // fields that Shape may still add
}

// counts are the values at one path that are not null.
type counts struct {
	name                                        string
	objects, arrays, strings, numbers, booleans int
	textKind                                    iceberg.Kind // that holds all strings
	fractions, bigIntegers                      bool

	members []*counts // in order of appearance
	byName  map[string]*counts
	element *counts
}

// Add counts the values of a payload, unless it is invalid.
func (s *Sample) Add(payload []byte) {
	if s.reset(payload); jsontext.Value(s.payload).IsValid(allowDuplicates) {
		s.count(&s.root, 0)
	}
}

func (s *Sample) count(c *counts, depth int) {
	switch first := s.peek(); {
	case c == nil || first == 'n' || depth > columns.MaxDepth:
		if s.value(); c != nil && first != 'n' {
			c.strings++ // its parent becomes text
		}
	case first == '{':
		c.objects++
		for s.delimiter(); s.more('}'); {
			s.count(s.member(c, s.unquote(s.value())), depth+1)
		}
	case first == '[':
		if c.arrays++; c.element == nil {
			c.element = &counts{}
			s.fields++
		}
		for s.delimiter(); s.more(']'); {
			s.count(c.element, depth+1)
		}
	case first == '"':
		c.strings++
		if raw := s.value(); c.textKind != iceberg.String && len(raw) > len(`""`) { // "" often stands for no time
			if _, kind := parseTime(s.unquote(raw)); c.textKind == "" {
				c.textKind = kind
			} else if kind != c.textKind {
				c.textKind = columns.CommonType(&columns.Shape{Kind: kind}, &columns.Shape{Kind: c.textKind}).Kind
			}
		}
	case first == 't' || first == 'f':
		c.booleans++
		s.value()
	default:
		c.numbers++
		if raw := s.value(); bytes.ContainsAny(raw, ".eE") || len(bytes.TrimLeft(raw, "-")) > maxDigits {
			c.fractions = true
		} else if _, err := strconv.ParseInt(string(raw), 10, 64); err != nil {
			c.bigIntegers = true
		}
	}
}

// member returns nil beyond the limits.
func (s *Sample) member(c *counts, name []byte) *counts {
	m := c.byName[string(name)]
	if m == nil && len(name) <= columns.MaxNameLength && len(c.members) < maxSampledMembers &&
		(s.fields < maxSampledFields || c == &s.root) {
		if c.byName == nil {
			c.byName = map[string]*counts{}
		}
		m = &counts{name: string(name)}
		c.byName[m.name], c.members = m, append(c.members, m)
		s.fields++
	}
	return m
}

func (c *counts) most() int { return max(c.objects, c.arrays, c.strings, c.numbers, c.booleans) }

// nameIsData reports whether a member's name looks like an id, a date or an address.
func (c *counts) nameIsData() bool {
	return strings.IndexAny(c.name, "0123456789") == 0 || strings.Index(c.name, "@") > 0
}

// Shape returns the columns that schema lacks or must widen, with the structs and lists that lead to them.
func (s *Sample) Shape(schema iceberg.Schema, of *Inference) *columns.Shape {
	used, _ := columns.Size(schema.Fields)
	s.room, s.declared = maxFields-used, of.declared
	return &columns.Shape{Kind: iceberg.Struct, Fields: s.members(&s.root, schema.Fields, 1)}
}

func (s *Sample) members(c *counts, fields []iceberg.Field, depth int) (shapes []*columns.Shape) {
	existing := map[string][]iceberg.Field{}
	for _, f := range fields {
		if name, ok := f.SourceName(); ok {
			existing[name] = append(existing[name], f)
		}
	}
	if len(c.members) > maxMembers {
		slices.SortStableFunc(c.members, func(a, b *counts) int { return b.most() - a.most() })
	}
	free := maxMembers - len(existing)
	for _, m := range c.members {
		var shape *columns.Shape
		switch old := existing[m.name]; {
		case s.Split && len(old) == 1 && isInteger(old[0].Kind) && m.fractions:
			shape = s.create(&counts{name: m.name, numbers: 1, fractions: true}, depth)
		case len(old) > 0:
			shape = s.extend(m, &old[0], depth, !s.Split && len(old) == 1)
		case free > 0 && (depth == 1 || !m.nameIsData()):
			if shape = s.create(m, depth); shape != nil {
				free--
			}
		}
		if shape != nil {
			shapes = append(shapes, shape)
		}
	}
	return shapes
}

// commonType returns the type that holds all values, without its fields, or nil if no value tells one.
func (c *counts) commonType() (shape *columns.Shape) {
	add := func(kind iceberg.Kind, occurs bool) {
		if occurs && shape != nil {
			shape.Kind = iceberg.String
		} else if occurs {
			shape = &columns.Shape{Name: c.name, Kind: kind}
		}
	}
	add(iceberg.Double, c.fractions)
	add(iceberg.Decimal, c.bigIntegers && !c.fractions)
	add(iceberg.Long, c.numbers > 0 && !c.bigIntegers && !c.fractions)
	add(iceberg.Boolean, c.booleans > 0)
	add(cmp.Or(c.textKind, iceberg.String), c.strings > 0)
	add(iceberg.Struct, slices.ContainsFunc(c.members, func(m *counts) bool { return m.commonType() != nil }))
	add(iceberg.List, c.element != nil && c.element.commonType() != nil)
	if shape != nil && shape.Kind == iceberg.Decimal {
		shape.Precision = maxDigits
	}
	return shape
}

// widen returns the type that f needs for the values, or nil if it has their kind.
func (c *counts) widen(f *iceberg.Field) *columns.Shape {
	if c.textKind == "" && (f.Kind == iceberg.Date || f.Kind == iceberg.Timestamptz) {
		c.textKind = f.Kind // of ""
	}
	seen := c.commonType()
	if seen == nil || seen.Kind == f.Kind || f.IsJSON() || seen.Kind == iceberg.Struct && f.Kind == iceberg.Map {
		return nil
	}
	wide := columns.CommonType(columns.TypeOf(f), seen)
	wide.Name = c.name
	return wide
}

// extend returns nil if there is nothing to change in f.
func (s *Sample) extend(c *counts, f *iceberg.Field, depth int, mayWiden bool) *columns.Shape {
	if _, declared := s.declared[f.ID]; mayWiden && !declared {
		if wide := c.widen(f); wide != nil {
			return wide
		}
	}
	var children []*columns.Shape
	if f.Kind == iceberg.Struct {
		children = s.members(c, f.Fields, depth+1)
	} else if f.Kind == iceberg.List && c.element != nil {
		children = listOf(s.extend(c.element, &f.Fields[0], depth+1, mayWiden))
	}
	if children == nil {
		return nil
	}
	return &columns.Shape{Name: c.name, Kind: f.Kind, Fields: children}
}

func listOf(element *columns.Shape) []*columns.Shape {
	if element == nil {
		return nil
	}
	return []*columns.Shape{element}
}

// create returns a column for the values, or nil if none tells a type.
func (s *Sample) create(c *counts, depth int) *columns.Shape {
	shape := c.commonType()
	if shape == nil || s.room <= 0 {
		return nil
	}
	s.room--
	switch {
	case shape.Kind != iceberg.Struct && shape.Kind != iceberg.List:
	case depth == columns.MaxDepth || len(c.members) > maxMembers, slices.ContainsFunc(c.members, (*counts).nameIsData):
		shape.Kind, shape.JSON = iceberg.String, s.Split // older brokers put no objects into other strings
	default:
		if shape.Kind == iceberg.Struct {
			shape.Fields = s.members(c, nil, depth+1)
		} else {
			shape.Fields = listOf(s.create(c.element, depth+1))
		}
		if shape.Fields == nil {
			s.room++
			return nil
		}
	}
	return shape
}
