// Package avro parses, prints and compares Avro schemas as Confluent's Java client does, and converts payloads to and
// from JSON.
//
// It has its own type graph, because twmb/avro's drops the order of properties and the spelling of defaults, which
// decide a schema's guid, and refuses schemas that other registries hold.
//
// It reads and writes payloads itself, because that library has no limit on the total of values (with a schema of
// 1.6 KB, an empty payload allocates 100 MB), accepts strings that are not UTF-8, rounds a long given for
// ["double","long"], and writes maps in random order, so that equal keys would go to different partitions. Tests
// compare payloads with the library's.
package avro

import (
	"fmt"
	"strings"

	"varve/internal/registry/schema"
)

// Schema is a parsed Avro schema. It implements schema.Schema.
type Schema struct {
	root     *node
	imported map[name]bool // the types that references define
	text     string
}

// Name returns the full name of a record, and "" for other types.
func (s *Schema) Name([]int) string {
	if s.root.kind != kindRecord {
		return ""
	}
	return s.root.name.String()
}

type kind int

// The primitive kinds come first, numbers in the order of their promotion, and the named kinds last.
const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindArray
	kindMap
	kindUnion
	kindRecord
	kindEnum
	kindFixed
)

var kindNames = []string{
	"null", "boolean", "int", "long", "float", "double", "bytes", "string",
	"array", "map", "union", "record", "enum", "fixed",
}

type name struct{ space, short string }

// qualify returns the name that text means within a namespace.
func qualify(text, space string) name {
	if dot := strings.LastIndexByte(text, '.'); dot >= 0 {
		return name{text[:dot], text[dot+1:]}
	}
	return name{space, text}
}

func (n name) String() string {
	if n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

// A node is a type. All uses of a named type share one node, so the graph may have cycles.
type node struct {
	kind    kind
	name    name // of an unnamed type, that of its kind
	aliases []name
	doc     *string
	props   object // the custom attributes
	logical logicalType

	element       *node          // array, map
	branches      []*node        // union
	fields        []*field       // record
	isError       bool           // record
	symbols       []string       // enum
	defaultSymbol *string        // enum
	index         map[string]int // of fields or symbols
	size          int            // fixed
}

func (n *node) named() bool { return n.kind >= kindRecord }

// String describes the type in a message.
func (n *node) String() string {
	switch {
	case n.named():
		return kindNames[n.kind] + " " + n.name.String()
	case n.kind == kindUnion:
		var names []string
		for _, branch := range n.branches[:min(len(n.branches), maxListed+1)] {
			names = append(names, branch.name.String())
		}
		return "union [" + list(names) + "]"
	}
	return kindNames[n.kind]
}

type field struct {
	name    string
	typ     *node
	aliases []string
	doc     *string
	order   string // empty if ascending
	props   object

	hasDefault                      bool
	defaultValue, normalizedDefault any
}

const maxListed = 10

func list(names []string) string {
	if len(names) > maxListed {
		return strings.Join(names[:maxListed], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

var (
	errTooDeep    = fmt.Errorf("%w: nested more than %d levels deep", schema.ErrTooLarge, schema.MaxDepth)
	errTooComplex = fmt.Errorf("%w: it expands to too many values", schema.ErrTooLarge)
)

// A fieldError is an error below one step of a path, such as ".name" or "[3]".
type fieldError struct {
	step string
	err  error
}

func inField(name string, err error) error { return &fieldError{"." + name, err} }
func inItem(index int, err error) error    { return &fieldError{fmt.Sprintf("[%d]", index), err} }
func inKey(key string, err error) error    { return &fieldError{fmt.Sprintf("[%.40q]", key), err} }

func (e *fieldError) Unwrap() error { return e.err }

func (e *fieldError) Error() string {
	path := e.step
	for {
		inner, ok := e.err.(*fieldError) //nolint:errorlint // only adjacent steps form a path
		if !ok {
			return fmt.Sprintf("field %s: %v", strings.TrimPrefix(path, "."), e.err)
		}
		e, path = inner, extend(path, inner.step)
	}
}

// extend appends a step to a path, and drops the start of a path that gets too long to read.
func extend(path, step string) string {
	const maxPath = 300
	if path += step; len(path) > maxPath {
		return "…" + strings.ToValidUTF8(path[len(path)-maxPath:], "")
	}
	return path
}
