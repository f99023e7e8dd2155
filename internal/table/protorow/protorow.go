// Package protorow decodes Protobuf payloads into the columns of a table.
package protorow

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/protobuf"
	"varve/internal/registry/schema"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/rowvalue"
)

// A setter takes a valid value without its tag and length. No bytes are the zero value. The column of the root
// struct is nil.
type setter func(c *datafile.Column, value []byte) error

// A node decodes one place in the schema, with messages expanded.
type node struct {
	shape     *columns.Shape
	set       setter // of a list or map, it adds the items of one occurrence
	column    *datafile.Column
	itemBytes int
}

type decoder struct {
	schema  *protobuf.Schema
	indexes []int
	root    *node
	nodes   []*node
	fields  rowvalue.FieldCount
	path    []protoreflect.FullName // the messages that are being compiled
	budget  rowvalue.Budget
	// params keeps large options from being parsed at each use of their message.
	params map[protoreflect.FieldDescriptor]map[string]string
}

// New returns the decoder of one message, whose indexes come from the schema's ResolveMessage.
func New(s schema.Schema, indexes []int) (columns.Decoder, error) {
	parsed, ok := s.(*protobuf.Schema)
	if !ok {
		return nil, fmt.Errorf("%T is not a Protobuf schema", s)
	}
	m, err := parsed.Message(indexes)
	if err != nil {
		return nil, err
	}
	d := &decoder{schema: parsed, indexes: slices.Clone(indexes)}
	d.params = map[protoreflect.FieldDescriptor]map[string]string{}
	d.root = d.message(m, nil, 0)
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
		// The setters rely on this, and never see the values that later ones replace.
		if err := d.schema.ValidateResolved(payload, d.indexes); err != nil {
			return err
		}
		d.budget = rowvalue.NewBudget(payload)
		return d.root.set(d.root.column, payload)
	}
}

func (d *decoder) newNode(kind iceberg.Kind, set setter) *node {
	n := &node{shape: &columns.Shape{Kind: kind}, set: set}
	d.nodes = append(d.nodes, n)
	return n
}

// message compiles the type of field f, which is nil at the root.
func (d *decoder) message(m protoreflect.MessageDescriptor, f protoreflect.FieldDescriptor, depth int) *node {
	if n := d.wellKnown(m, f); n != nil {
		return n
	}
	if m.Fields().Len() == 0 && depth > 0 || slices.Contains(d.path, m.FullName()) || !d.reserve(m.Fields(), depth) {
		return d.json(m)
	}
	d.path = append(d.path, m.FullName())
	members := d.members(m, depth+1)
	d.path = d.path[:len(d.path)-1]
	n := d.newNode(iceberg.Struct, func(c *datafile.Column, value []byte) error {
		if c == nil {
			return members.set(value)
		}
		c.Begin()
		err := members.set(value)
		if err == nil {
			c.End()
		}
		return err
	})
	n.shape.Fields = members.shapes()
	return n
}

// reserve includes the parts of lists and maps, since only a whole message can become JSON.
func (d *decoder) reserve(fields protoreflect.FieldDescriptors, depth int) bool {
	count, levels := fields.Len(), 1
	for i := range fields.Len() {
		if fields.Get(i).Cardinality() == protoreflect.Repeated {
			count, levels = count+2, 2
		}
	}
	return d.fields.Reserve(count, depth+levels)
}

func (d *decoder) json(m protoreflect.MessageDescriptor) *node {
	n := d.newNode(iceberg.String, func(c *datafile.Column, value []byte) error {
		if err := d.budget.Spend(m.Fields().Len()); err != nil { // absent fields take time too
			return err
		}
		text, err := d.schema.DecodeMessage(value, m)
		if err != nil {
			return err
		}
		return d.budget.SetText(c, text)
	})
	n.shape.JSON = true
	return n
}

func (d *decoder) value(f protoreflect.FieldDescriptor, depth int) *node {
	if f.Message() != nil {
		return d.message(f.Message(), f, depth)
	}
	return d.scalar(f)
}
