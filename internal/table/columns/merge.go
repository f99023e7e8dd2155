package columns

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"varve/internal/table/iceberg"
)

// maxSourceBytes bounds a schema's names, aliases and numbers. A manifest's header has 1 MiB for the schema, and a
// file's footer repeats each column's path for each row group.
const maxSourceBytes = 768 << 10

// ErrLimit is wrapped by the errors of Merge.
var ErrLimit = errors.New("the table cannot take the record's columns")

// Merge returns an evolution of schema that has a field for each node of root. Its ID is the same if nothing has
// changed. version orders the records' schemas: only a later one renames a column. The arguments are not modified.
//
// If Iceberg cannot widen a column as far as needed, the column gets a new field id, and files must be rewritten.
func Merge(schema iceberg.Schema, root *Shape, version int32) (iceberg.Schema, Binding, error) {
	return (&merger{version: int(version)}).merge(schema, root)
}

// MergeSplit is Merge for older brokers, which know no variants: another type gets another column.
func MergeSplit(schema iceberg.Schema, root *Shape, version int32) (iceberg.Schema, Binding, error) {
	return (&merger{version: int(version), split: true}).merge(schema, root)
}

func (m *merger) merge(schema iceberg.Schema, root *Shape) (iceberg.Schema, Binding, error) {
	m.lastID, m.binding = schema.LastFieldID, Binding{}
	value, shapes := *root, root.Fields
	if root.Kind != iceberg.Struct {
		value.Name, value.Reserved, shapes = Value, true, []*Shape{&value}
	}
	fields := m.members(schema.Fields, shapes, 1)
	if id, ok := m.binding[&value]; ok {
		m.binding[root] = id
		delete(m.binding, &value)
	}

	switch count, bytes := Size(fields); {
	case m.err != nil:
		return schema, nil, m.err
	case reflect.DeepEqual(fields, schema.Fields):
		return schema, m.binding, nil
	case count > MaxFields || bytes > maxSourceBytes:
		return schema, nil, fmt.Errorf("%w: it would have more than %d fields, or too long names", ErrLimit, MaxFields)
	}
	schema.ID, schema.LastFieldID, schema.Fields = schema.ID+1, m.lastID, fields
	return schema, m.binding, nil
}

// Size returns the number of fields at all depths, and the bytes of their sources, escaped names and paths.
func Size(fields []iceberg.Field) (count, bytes int) {
	for _, f := range fields {
		c, b := Size(slices.Concat(f.Fields, f.Variants))
		escaped, _ := json.Marshal(f.Name) // a string cannot fail
		count, bytes = count+1+c, bytes+b+len(escaped)+c*len(f.Name)
		for _, s := range f.Sources {
			bytes += len(s)
		}
	}
	return count, bytes
}

type merger struct {
	lastID, version int
	split           bool
	binding         Binding
	err             error
}

// A match is the field of a struct's member.
type match struct {
	found      bool
	index, how int
	identities [matchCount][]string
}

// matchMembers gives each field to at most one shape.
func (m *merger) matchMembers(fields []iceberg.Field, shapes []*Shape) []match {
	bySource := map[string][]int{}
	for i, f := range fields {
		for _, s := range f.Sources {
			bySource[s] = append(bySource[s], i)
		}
	}
	matches, taken := make([]match, len(shapes)), make([]bool, len(fields))
	for i, s := range shapes {
		matches[i].identities = s.identities()
	}
	for how := range matchCount {
		for i, s := range shapes {
			if matches[i].found {
				continue
			}
			var candidates []int
			for _, id := range matches[i].identities[how] {
				candidates = append(candidates, bySource[id]...)
			}
			candidates = slices.DeleteFunc(candidates,
				func(at int) bool { return taken[at] || !m.isSameField(&fields[at], s, how) })
			// A field that was split has several.
			best := slices.IndexFunc(candidates, func(at int) bool { return fits(&fields[at], s, true) })
			if best >= 0 || len(candidates) > 0 && !m.split {
				at := candidates[max(best, 0)]
				matches[i].found, matches[i].index, matches[i].how, taken[at] = true, at, how, true
			}
		}
	}
	return matches
}

// isSameField reports whether a source that f and s share identifies them.
func (m *merger) isSameField(f *iceberg.Field, s *Shape, how int) bool {
	own, parent := 0, s.messageSource()
	for _, id := range f.Sources {
		if strings.HasPrefix(id, parent) {
			own++
		}
	}
	switch name, _ := f.SourceName(); how {
	case byNumber: // of a name's several numbers, one must not rename the values of the others
		return own == 1 || name == s.Name
	case byOwnAlias:
		return own > 0
	}
	return !m.split || s.Number == 0 || own == 0
}

var wider = map[iceberg.Kind]iceberg.Kind{iceberg.Int: iceberg.Long, iceberg.Float: iceberg.Double}

// fits reports whether f can take the values of s. Iceberg does not widen the keys of maps.
func fits(f *iceberg.Field, s *Shape, mayWiden bool) bool {
	switch {
	case s.OrString && f.Kind == iceberg.String:
		return !f.IsJSON()
	case f.Kind != s.Kind:
		return wider[s.Kind] == f.Kind || mayWiden && wider[f.Kind] == s.Kind
	case f.Kind == iceberg.List:
		return fits(&f.Fields[0], s.Fields[0], mayWiden)
	case f.Kind == iceberg.Map:
		return fits(&f.Fields[0], s.Fields[0], false) && fits(&f.Fields[1], s.Fields[1], mayWiden)
	}
	return f.Scale == s.Scale && f.IsJSON() == s.JSON && (mayWiden || s.Precision <= f.Precision)
}

func (m *merger) members(fields []iceberg.Field, shapes []*Shape, depth int) []iceberg.Field {
	fields = slices.Clone(fields)
	matches := m.matchMembers(fields, shapes)
	for i, s := range shapes {
		if !matches[i].found {
			matches[i].index, fields = len(fields), append(fields, iceberg.Field{})
		}
		f := &fields[matches[i].index]
		if m.field(m.widen(f, s, depth), s, depth); m.err != nil {
			return nil
		}
		m.identify(f, s, &matches[i])
	}

	// Names come last, since a rename frees one.
	taken := names{}
	for _, f := range fields {
		taken[fold(f.Name)] = f.Kind
	}
	for i, s := range shapes {
		if f := &fields[matches[i].index]; f.Name == "" {
			f.Name = taken.take(s, depth == 1)
		}
	}
	return fields
}

// identify adds the sources by which other versions of s find f. It clears a name that is to change.
func (m *merger) identify(f *iceberg.Field, s *Shape, found *match) {
	known, own, shared := map[string]bool{}, s.messageSource(), false
	for _, id := range f.Sources {
		if known[id] = true; strings.HasPrefix(id, numberSource) || strings.HasPrefix(id, aliasSource) {
			shared = shared || !strings.HasPrefix(id, own)
		}
	}
	ids := &found.identities
	version, _ := strconv.Atoi(f.Source(versionSource))
	// One message does not rename a column that it shares with another.
	renamed := !known[ids[byName][0]] && found.how != byFieldAlias && m.version > version && !shared

	f.Sources = slices.Clone(f.Sources)
	if !found.found || renamed {
		f.Name, f.Sources = "", append(slices.DeleteFunc(f.Sources, func(id string) bool {
			return strings.HasPrefix(id, nameSource) || strings.HasPrefix(id, versionSource)
		}), ids[byName][0], versionSource+strconv.Itoa(m.version))
	}
	for _, id := range append(ids[byNumber], ids[byFieldAlias]...) {
		if !known[id] {
			known[id], f.Sources = true, append(f.Sources, id)
		}
	}
}

// field creates f if it has no id, and makes its type take s.
func (m *merger) field(f *iceberg.Field, s *Shape, depth int) {
	if depth > MaxDepth || len(m.binding) >= MaxFields {
		m.err = fmt.Errorf("%w: they are more than %d, or nested more than %d deep", ErrLimit, MaxFields, MaxDepth)
		return
	}
	if f.ID == 0 {
		m.lastID++
		f.ID, f.Kind, f.Scale = m.lastID, s.Kind, s.Scale
		switch {
		case s.Kind == iceberg.List:
			f.Fields = []iceberg.Field{{Name: "element"}}
		case s.Kind == iceberg.Map:
			f.Fields = []iceberg.Field{{Name: "key", Required: true}, {Name: "value"}}
		case s.JSON:
			f.Sources = []string{iceberg.JSONSource}
		case s.Union:
			f.Sources = []string{iceberg.UnionSource}
		case s.Kind == iceberg.Float || s.Kind == iceberg.Double:
			f.Sources = append(f.Sources, iceberg.FloatSource) // a widened field has its names already
		}
	}
	m.binding[s] = f.ID
	if f.Kind == s.Kind {
		f.Precision = max(f.Precision, s.Precision)
	}
	switch s.Kind {
	case wider[f.Kind]:
		f.Kind = s.Kind
	case iceberg.Struct:
		f.Fields = m.members(f.Fields, s.Fields, depth+1)
	case iceberg.List, iceberg.Map:
		f.Fields = slices.Clone(f.Fields)
		for i := range f.Fields {
			m.field(&f.Fields[i], s.Fields[i], depth+1)
		}
	}
}
