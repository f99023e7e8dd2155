package jsonrow

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strconv"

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
	// Causes is set by Shape: by the id of a field that is to be widened, a record that needs it.
	Causes map[int]Origin

	scanner
	origin   Origin // of the payload that is being counted
	declared map[int]encoding
	root     counts
	fields   int
	room     int // fields that Shape may still add
}

// Add counts the values of a payload, unless it is invalid.
func (s *Sample) Add(payload []byte, origin Origin) {
	s.origin = origin
	if s.reset(payload); jsontext.Value(s.payload).IsValid(allowDuplicates) {
		s.count(&s.root, 0)
	}
}

func (s *Sample) count(c *counts, depth int) {
	switch first := s.peek(); {
	case c == nil || first == 'n' || depth > columns.MaxDepth:
		if s.value(); c != nil && first != 'n' {
			c.values[texts].add(iceberg.String, s.origin) // its parent becomes text
		}
	case first == '{':
		c.values[objects].add(iceberg.Struct, s.origin)
		for s.delimiter(); s.more('}'); {
			s.count(s.member(c, s.unquote(s.value())), depth+1)
		}
	case first == '[':
		c.values[arrays].add(iceberg.List, s.origin)
		if c.element == nil {
			c.element = &counts{}
			s.fields++
		}
		for s.delimiter(); s.more(']'); {
			s.count(c.element, depth+1)
		}
	case first == '"':
		s.countString(c, s.unquote(s.value()))
	case first == 't' || first == 'f':
		c.values[booleans].add(iceberg.Boolean, s.origin)
		s.value()
	default:
		c.values[numbers].add(numberKind(s.value()), s.origin)
	}
}

func (s *Sample) countString(c *counts, text []byte) {
	switch _, kind := parseTime(text); {
	case len(text) == 0:
		c.blanks++
	case kind == iceberg.String:
		c.values[texts].add(kind, s.origin)
	default:
		c.values[times].add(kind, s.origin)
	}
}

func numberKind(raw []byte) iceberg.Kind {
	if bytes.ContainsAny(raw, ".eE") || len(bytes.TrimLeft(raw, "-")) > maxDigits {
		return iceberg.Double
	}
	if _, err := strconv.ParseInt(string(raw), 10, 64); err != nil {
		return iceberg.Decimal
	}
	return iceberg.Long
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

// Shape returns the columns that schema lacks or must widen, with the structs and lists that lead to them.
func (s *Sample) Shape(schema iceberg.Schema, of *Inference) *columns.Shape {
	used, _ := columns.Size(schema.Fields)
	s.room, s.declared, s.Causes = maxFields-used, of.declared, map[int]Origin{}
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
		slices.SortStableFunc(c.members, func(a, b *counts) int { return b.total() - a.total() })
	}
	free := maxMembers - len(existing)
	for _, m := range c.members {
		var shape *columns.Shape
		switch old := existing[m.name]; {
		case s.Split && len(old) == 1 && isInteger(old[0].Kind) && m.values[numbers].kind == iceberg.Double:
			shape = s.create(&counts{name: m.name, values: [classCount]tally{numbers: m.values[numbers]}}, depth)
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

// extend returns nil if there is nothing to change in f.
func (s *Sample) extend(c *counts, f *iceberg.Field, depth int, mayWiden bool) *columns.Shape {
	if _, declared := s.declared[f.ID]; mayWiden && !declared {
		if wide, cause := c.widen(f); wide != nil {
			s.Causes[f.ID] = cause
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
