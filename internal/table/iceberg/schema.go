package iceberg

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// A Kind is an Iceberg type without its parameters.
type Kind string

// The kinds that tables use. Engines disagree about time and uuid.
const (
	Boolean     Kind = "boolean"
	Int         Kind = "int"
	Long        Kind = "long"
	Float       Kind = "float"
	Double      Kind = "double"
	Decimal     Kind = "decimal"
	Date        Kind = "date"        // days since 1970
	Timestamp   Kind = "timestamp"   // µs, without a zone
	Timestamptz Kind = "timestamptz" // µs since 1970, UTC
	String      Kind = "string"      // valid UTF-8
	Binary      Kind = "binary"
	Struct      Kind = "struct"
	List        Kind = "list"
	Map         Kind = "map"
)

// A Field is a column, or a part of one. Its JSON is the form in Postgres, not Iceberg's.
type Field struct {
	ID        int    `json:"id"`
	Name      string `json:"name"`
	Kind      Kind   `json:"kind"`
	Required  bool   `json:"required,omitempty"`
	Precision int    `json:"precision,omitempty"`
	Scale     int    `json:"scale,omitempty"`
	// Fields are the members of a struct, the "element" of a list, or the "key" and "value" of a map.
	Fields []Field `json:"fields,omitempty"`
	// Sources identify the fields of records that this one takes. Engines do not see them.
	Sources []string `json:"sources,omitempty"`
	// Variants are the other types that a struct's member has in records, or had before it was widened. Their values
	// are cast to this field, which then has no struct in it. Engines do not see them.
	Variants []Field `json:"variants,omitempty"`
	CastTo   int     `json:"-"` // in an expanded schema, the id of the field whose variant this is
}

// The Sources that say how to print a field's values. Package columns has the others.
const (
	NameSource  = "name:" // and the name in records, quoted, since Postgres refuses NUL
	JSONSource  = "json"  // a string of JSON text
	UnionSource = "union" // a struct in which one member is set
	// FloatSource marks the floats and doubles since 0.4.0. In an unmarked double, Connect's JSON for a float of 32
	// bits stays the double that is nearest to its text, so that 0.1 equals the 0.1 of earlier rows.
	FloatSource = "float"
)

// Source returns the rest of the first source with a prefix.
func (f *Field) Source(prefix string) string {
	for _, s := range f.Sources {
		if rest, ok := strings.CutPrefix(s, prefix); ok {
			return rest
		}
	}
	return ""
}

// SourceName returns the name that a field has in records. Our own columns and variants have none.
func (f *Field) SourceName() (name string, ok bool) {
	name, err := strconv.Unquote(f.Source(NameSource))
	return name, err == nil
}

// IsJSON reports whether a field is a string of JSON text.
func (f *Field) IsJSON() bool { return slices.Contains(f.Sources, JSONSource) }

// A Schema is one immutable version of a table's columns.
type Schema struct {
	ID          int     `json:"id"` // grows with every change
	LastFieldID int     `json:"last_field_id"`
	Fields      []Field `json:"fields"`
}

// Expanded returns a schema in which variants are members, after the others.
func (s Schema) Expanded() Schema {
	s.Fields = expand(s.Fields)
	return s
}

func expand(fields []Field) []Field {
	all := slices.Clone(fields)
	for _, f := range fields {
		for _, v := range f.Variants {
			v.Name, v.CastTo = f.Name, f.ID
			all = append(all, v)
		}
	}
	for i := range all {
		all[i].Fields, all[i].Variants = expand(all[i].Fields), nil
	}
	return all
}

// IDs returns the set of the field ids at all depths, without those of variants.
func (s Schema) IDs() map[int]bool {
	ids := map[int]bool{}
	for todo := slices.Clone(s.Fields); len(todo) > 0; todo = append(todo[1:], todo[0].Fields...) {
		ids[todo[0].ID] = true
	}
	return ids
}

// HasAll reports whether engines see all these field ids.
func (s Schema) HasAll(ids iter.Seq[int]) bool {
	own := s.IDs()
	for id := range ids {
		if !own[id] {
			return false
		}
	}
	return true
}
