package protobuf

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/schema"
)

// CanRead matches messages by name and fields by number, and follows fields into imported messages. It returns at
// most 100 incompatibilities. The policy has no effect.
func (s *Schema) CanRead(writer schema.Schema, _ schema.Policy) []schema.Incompatibility {
	c := comparison{seen: map[pair]bool{}}
	w, ok := writer.(*Schema)
	if !ok {
		c.add("SCHEMA_TYPE_CHANGED", "/", "the writer's schema is not Protobuf")
		return c.found
	}
	if s.file.Package() != w.file.Package() {
		c.add("PACKAGE_CHANGED", "package", "the reader's package is %q, and the writer's is %q",
			s.file.Package(), w.file.Package())
	}
	c.declared(s.file.Messages(), w.file.Messages())
	for i, steps := 0, 0; i < len(c.queue) && len(c.found) < maxIncompatibilities; i++ {
		p := c.queue[i]
		steps += p.reader.Fields().Len() + p.writer.Fields().Len() + p.writer.Messages().Len()
		if steps > maxComparedFields {
			c.add("SCHEMA_TOO_COMPLEX", p.reader.FullName(), "more than %d fields to compare", maxComparedFields)
			break
		}
		c.fields(p)
		c.removedFromOneofs(p)
		c.movedIntoOneofs(p)
		c.declared(p.reader.Messages(), p.writer.Messages())
	}
	return c.found
}

type pair struct {
	reader, writer protoreflect.MessageDescriptor
}

// A comparison visits each pair of messages once, so neither cycles nor long chains grow the stack.
type comparison struct {
	queue []pair
	seen  map[pair]bool
	found []schema.Incompatibility
}

func (c *comparison) add(kind string, path protoreflect.FullName, format string, args ...any) {
	if len(c.found) < maxIncompatibilities {
		reason := fmt.Sprintf(format, args...)
		c.found = append(c.found, schema.Incompatibility{Kind: kind, Path: string(path), Reason: reason})
	}
}

func (c *comparison) visit(p pair) {
	if p.reader != p.writer && !c.seen[p] {
		c.seen[p] = true
		c.queue = append(c.queue, p)
	}
}

func (c *comparison) declared(reader, writer protoreflect.MessageDescriptors) {
	for w := range each(writer) {
		switch r := reader.ByName(w.Name()); {
		case w.IsMapEntry(): // compared with its field
		case r == nil:
			c.add("MESSAGE_REMOVED", w.FullName(), "the reader lacks this message of the writer")
		default:
			c.visit(pair{r, w})
		}
	}
}

func (c *comparison) fields(p pair) {
	for w := range each(p.writer.Fields()) {
		if r := p.reader.Fields().ByNumber(w.Number()); r != nil {
			c.field(r, w)
		} else if w.Cardinality() == protoreflect.Required {
			c.add("REQUIRED_FIELD_REMOVED", w.FullName(), "the reader lacks the writer's required field %d", w.Number())
		}
	}
	for r := range each(p.reader.Fields()) {
		if r.Cardinality() == protoreflect.Required && p.writer.Fields().ByNumber(r.Number()) == nil {
			c.add("REQUIRED_FIELD_ADDED", r.FullName(), "the writer lacks the reader's required field %d", r.Number())
		}
	}
}

func (c *comparison) field(r, w protoreflect.FieldDescriptor) {
	const differs = "field %d is %s in the reader, and %s in the writer"
	if kind := c.types(r, w); kind != "" {
		c.add(kind, r.FullName(), differs, r.Number(), describeType(r), describeType(w))
	} else if isNumeric(r) && label(r) != "" && label(w) != "" && label(r) != label(w) {
		c.add("FIELD_NUMERIC_LABEL_CHANGED", r.FullName(), differs, r.Number(), label(r), label(w))
	}
}

func describeType(f protoreflect.FieldDescriptor) string {
	return when(f.Kind() == protoreflect.GroupKind, "delimited ") +
		typeText(f, func(d protoreflect.Descriptor) string { return string(d.FullName()) })
}

// types returns the kind of incompatibility between two fields' types, or "".
func (c *comparison) types(r, w protoreflect.FieldDescriptor) string {
	switch {
	case r.IsMap() && w.IsMap():
		if kind := c.types(r.MapKey(), w.MapKey()); kind != "" {
			return kind
		}
		return c.types(r.MapValue(), w.MapValue())
	case r.Message() == nil && w.Message() == nil:
		return when(encoding(r.Kind()) != encoding(w.Kind()), "FIELD_SCALAR_KIND_CHANGED")
	case r.IsMap() != w.IsMap() || r.Kind() != w.Kind():
		return "FIELD_KIND_CHANGED"
	case localName(r.Message()) != localName(w.Message()):
		return "FIELD_NAMED_TYPE_CHANGED"
	}
	c.visit(pair{r.Message(), w.Message()})
	return ""
}

// encoding returns one kind for all that read each other's values.
func encoding(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind,
		protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	default:
		return kind
	}
}

func isNumeric(f protoreflect.FieldDescriptor) bool {
	return f.Message() == nil && encoding(f.Kind()) != protoreflect.BytesKind
}

// removedFromOneofs finds members that the reader would take for "none is set". A oneof may go as a whole.
func (c *comparison) removedFromOneofs(p pair) {
	for o := range each(p.writer.Oneofs()) {
		var removed []protoreflect.FieldDescriptor
		for w := range each(o.Fields()) {
			if p.reader.Fields().ByNumber(w.Number()) == nil {
				removed = append(removed, w)
			}
		}
		if o.IsSynthetic() || len(removed) == o.Fields().Len() && p.reader.Oneofs().ByName(o.Name()) == nil {
			continue
		}
		for _, w := range removed {
			c.add("ONEOF_FIELD_REMOVED", w.FullName(), "the reader lacks field %d of the writer's oneof %s",
				w.Number(), o.Name())
		}
	}
}

// movedIntoOneofs finds fields that the writer can set together, and of which the reader would keep only one.
func (c *comparison) movedIntoOneofs(p pair) {
	for o := range each(p.reader.Oneofs()) {
		var first, conflicting protoreflect.FieldDescriptor
		plain := 0
		for r := range each(o.Fields()) {
			w := p.writer.Fields().ByNumber(r.Number())
			if w == nil {
				continue
			}
			if oneof(w) == nil {
				plain++
			}
			if first == nil {
				first = w
			} else if oneof(w) == nil || oneof(w) != oneof(first) {
				conflicting = w
			}
		}
		if conflicting == nil {
			continue
		}
		kind := "FIELD_MOVED_TO_EXISTING_ONEOF"
		if plain > 1 {
			kind = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
		}
		c.add(kind, o.FullName(), "the writer can set both %s and %s, and the reader's oneof keeps only one",
			first.Name(), conflicting.Name())
	}
}
