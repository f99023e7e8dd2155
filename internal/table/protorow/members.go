package protorow

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/protobuf"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// A member is a field of a message. Nodes form a tree, so it can hold the state of the value that is being read.
type member struct {
	*node
	name               protoreflect.FullName
	repeated, nullable bool
	merges             bool  // the occurrences of a message add up
	slot               *slot // shared by the members of a oneof
}

// A slot has the latest value of a singular field or a oneof.
type slot struct {
	member *member // nil if absent
	value  []byte
}

// members are the fields of a message or of a map's entry.
type members struct {
	all      []*member
	byNumber map[protowire.Number]*member
	slots    []slot
}

func (d *decoder) members(message protoreflect.MessageDescriptor, depth int) *members {
	fields := message.Fields()
	ms := &members{byNumber: map[protowire.Number]*member{}, slots: make([]slot, fields.Len())}
	for i := range fields.Len() {
		f := fields.Get(i)
		m := &member{name: f.FullName(), repeated: f.Cardinality() == protoreflect.Repeated, merges: f.Message() != nil,
			nullable: f.HasPresence() && !message.IsMapEntry(), slot: &ms.slots[i]}
		if oneof := f.ContainingOneof(); oneof != nil {
			m.slot = &ms.slots[oneof.Fields().Get(0).Index()]
		}
		switch {
		case f.IsMap():
			m.node = d.mapOf(f, depth)
		case f.IsList():
			m.node = d.listOf(f, depth)
		default:
			m.node = d.value(f, depth)
		}
		if !message.IsMapEntry() {
			m.shape.Name = string(f.Name())
			m.shape.Message, m.shape.Number = string(message.FullName()), int(f.Number())
		}
		ms.all, ms.byNumber[f.Number()] = append(ms.all, m), m
	}
	return ms
}

func (ms *members) shapes() (shapes []*columns.Shape) {
	for _, m := range ms.all {
		shapes = append(shapes, m.shape)
	}
	return shapes
}

// set writes repeated fields as they come, and singular ones at the end, when nothing can replace them any more.
func (ms *members) set(data []byte) error {
	defer clear(ms.slots)
	for _, m := range ms.all {
		if m.repeated {
			m.column.Begin()
		}
	}
	for len(data) > 0 {
		number, _, value, size := protobuf.ConsumeField(data)
		data = data[size:]
		switch m := ms.byNumber[number]; {
		case m == nil:
		case m.repeated:
			if err := m.write(value); err != nil {
				return err
			}
		case m.merges && m.slot.member == m:
			m.slot.value = append(m.slot.value, value...)
		default:
			*m.slot = slot{m, slices.Clip(value)} // so that append leaves the payload alone
		}
	}
	for _, m := range ms.all {
		if m.repeated {
			m.column.End()
		} else if m.slot.member == m || !m.nullable {
			if err := m.write(m.slot.value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *member) write(value []byte) error {
	if err := m.set(m.column, value); err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}
	return nil
}

func (d *decoder) mapOf(f protoreflect.FieldDescriptor, depth int) *node {
	n, entry := d.newNode(iceberg.Map, nil), d.members(f.Message(), depth+1)
	n.shape.Fields = entry.shapes()
	n.set = func(c *datafile.Column, value []byte) error {
		if err := entry.set(value); err != nil {
			return err
		}
		c.Next()
		return d.budget.Spend(n.itemBytes)
	}
	return n
}

func (d *decoder) listOf(f protoreflect.FieldDescriptor, depth int) *node {
	n, element := d.newNode(iceberg.List, nil), d.value(f, depth+1)
	n.shape.Fields = []*columns.Shape{element.shape}
	add := func(c *datafile.Column, value []byte) error {
		if err := element.set(element.column, value); err != nil {
			return err
		}
		c.Next()
		return d.budget.Spend(n.itemBytes)
	}
	n.set = add
	if wire := protobuf.WireType(f.Kind()); wire != protowire.BytesType && wire != protowire.StartGroupType {
		// A number that is not packed has the same bytes as a packed list of one.
		n.set = func(c *datafile.Column, packed []byte) (err error) {
			for len(packed) > 0 && err == nil {
				size := protowire.ConsumeFieldValue(0, wire, packed)
				err, packed = add(c, packed[:size]), packed[size:]
			}
			return err
		}
	}
	return n
}
