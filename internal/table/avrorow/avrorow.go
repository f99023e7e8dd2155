// Package avrorow decodes Avro payloads into the columns of a table.
package avrorow

import (
	"fmt"
	"slices"

	"varve/internal/registry/avro"
	"varve/internal/registry/schema"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/rowvalue"
)

// maxAliases bounds what each use of a record adds to the table's schema.
const maxAliases = 16

// A node decodes one place in the schema, with named types expanded.
type node struct {
	shape *columns.Shape
	// read consumes a value and sets the column, which is nil for a root struct.
	read      func(*datafile.Column) error
	column    *datafile.Column
	itemBytes int
}

type decoder struct {
	root   *node
	typ    avro.Type // of root
	nodes  []*node
	fields rowvalue.FieldCount
	path   []avro.Type // the records that are being compiled

	in     avro.Reader
	budget rowvalue.Budget
}

// New returns the decoder of an Avro schema, which has no message indexes.
func New(s schema.Schema, _ []int) (columns.Decoder, error) {
	parsed, ok := s.(*avro.Schema)
	if !ok {
		return nil, fmt.Errorf("%T is not an Avro schema", s)
	}
	d := &decoder{typ: parsed.Root()}
	d.root = d.compile(d.typ, 0)
	return d, nil
}

func (d *decoder) Shape() *columns.Shape { return d.root.shape }

func (d *decoder) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	for _, n := range d.nodes {
		if n.column = column(n.shape); n.column != nil {
			n.itemBytes = rowvalue.ItemBytes(n.column)
		}
	}
	return func(payload []byte) error {
		d.in.Reset(d.typ, payload)
		defer d.in.Reset(d.typ, nil)
		d.budget = rowvalue.NewBudget(payload)
		if err := d.root.read(d.root.column); err != nil {
			return err
		}
		return d.in.End()
	}
}

func (d *decoder) newNode(kind iceberg.Kind, read func(*datafile.Column) error) *node {
	n := &node{shape: &columns.Shape{Kind: kind}, read: read}
	d.nodes = append(d.nodes, n)
	return n
}

func (d *decoder) compile(t avro.Type, depth int) *node {
	if n := d.logical(t); n != nil {
		return n
	}
	switch t.Kind() {
	case "record":
		return d.record(t, depth)
	case "union":
		return d.union(t, depth)
	case "array", "map":
		return d.collection(t, max(depth, 1)) // at the root, it is the column "value"
	}
	return d.primitive(t)
}

func (d *decoder) json(t avro.Type) *node {
	n := d.newNode(iceberg.String, func(c *datafile.Column) error {
		text, err := d.in.JSON(t, int(d.budget))
		if err != nil || string(text) == "null" {
			return err
		}
		return d.budget.SetText(c, text)
	})
	n.shape.JSON = true
	return n
}

func (d *decoder) record(t avro.Type, depth int) *node {
	if t.Len() == 0 && depth > 0 || slices.Contains(d.path, t) || !d.fields.Reserve(t.Len(), depth+1) {
		return d.json(t)
	}
	members := make([]*node, t.Len())
	n := d.newNode(iceberg.Struct, func(c *datafile.Column) error { return readStruct(c, members) })
	d.path = append(d.path, t)
	for i := range members {
		name, aliases, typ := t.Field(i)
		members[i] = d.compile(typ, depth+1)
		members[i].shape.Message = t.OriginalName()
		members[i].shape.Name, members[i].shape.Aliases = name, aliases[:min(len(aliases), maxAliases)]
		n.shape.Fields = append(n.shape.Fields, members[i].shape)
	}
	d.path = d.path[:len(d.path)-1]
	return n
}

func readStruct(c *datafile.Column, members []*node) error {
	if c != nil {
		c.Begin()
	}
	for _, m := range members {
		if err := m.read(m.column); err != nil {
			return avro.InField(m.shape.Name, err)
		}
	}
	if c != nil {
		c.End()
	}
	return nil
}

func (d *decoder) union(t avro.Type, depth int) *node {
	var values []int // the branches other than null
	for i := range min(t.Len(), columns.MaxFields) {
		if t.Branch(i).Kind() != "null" {
			values = append(values, i)
		}
	}
	if len(values) == 1 {
		return d.optional(t, values[0], depth)
	}
	if len(values) == 0 || !d.fields.Reserve(len(values), depth+1) {
		return d.json(t)
	}
	branches := make([]*node, t.Len())
	n := d.newNode(iceberg.Struct, func(c *datafile.Column) error {
		i, err := d.in.Index(t)
		if err != nil || branches[i] == nil {
			return err
		}
		return readStruct(c, branches[i:i+1])
	})
	n.shape.Union = true
	uses := map[string]int{}
	for _, i := range values {
		short, _ := t.Branch(i).Name()
		uses[short]++
	}
	for _, i := range values {
		name, full := t.Branch(i).Name()
		if uses[name] > 1 {
			name = full
		}
		branches[i] = d.compile(t.Branch(i), depth+1)
		branches[i].shape.Name = name
		n.shape.Fields = append(n.shape.Fields, branches[i].shape)
	}
	return n
}

func (d *decoder) optional(union avro.Type, branch, depth int) *node {
	n := d.compile(union.Branch(branch), depth)
	read := n.read
	n.read = func(c *datafile.Column) error {
		if i, err := d.in.Index(union); err != nil || i != branch {
			return err
		}
		return read(c)
	}
	return n
}

func (d *decoder) collection(t avro.Type, depth int) *node {
	if !d.fields.Reserve(2, depth+1) {
		return d.json(t)
	}
	n, parts := d.newNode(iceberg.List, nil), []*node{d.compile(t.Element(), depth+1)}
	if t.Kind() == "map" {
		n.shape.Kind, parts = iceberg.Map, []*node{d.text(), parts[0]}
	}
	for _, part := range parts {
		n.shape.Fields = append(n.shape.Fields, part.shape)
	}
	item := func(int) error {
		for _, part := range parts {
			if err := part.read(part.column); err != nil {
				return err
			}
		}
		n.column.Next()
		return d.budget.Spend(n.itemBytes)
	}
	n.read = func(c *datafile.Column) error {
		c.Begin()
		err := d.in.Items(item)
		if err == nil {
			c.End()
		}
		return err
	}
	return n
}
