package protobuf

import (
	"errors"
	"iter"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// list is any of protoreflect's lists.
type list[T any] interface {
	Len() int
	Get(int) T
}

func each[T any](l list[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range l.Len() {
			if !yield(l.Get(i)) {
				return
			}
		}
	}
}

// oneof returns the field's oneof, unless that only stands for proto3's "optional".
func oneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// label returns the keyword before a field's type, or "".
func label(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsList():
		return "repeated"
	case f.IsMap() || oneof(f) != nil || f.Syntax() == protoreflect.Editions:
		return ""
	case f.Syntax() == protoreflect.Proto2 || f.HasOptionalKeyword():
		return f.Cardinality().String()
	}
	return ""
}

// isGroup reports whether a field is declared with proto2's keyword "group".
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// localName returns a full name without its package.
func localName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), string(d.ParentFile().Package())+".")
}

// typeText returns a field's type, with messages and enums as name spells them.
func typeText(f protoreflect.FieldDescriptor, name func(protoreflect.Descriptor) string) string {
	switch {
	case f.IsMap():
		return "map<" + f.MapKey().Kind().String() + ", " + typeText(f.MapValue(), name) + ">"
	case f.Message() != nil:
		return name(f.Message())
	case f.Enum() != nil:
		return name(f.Enum())
	}
	return f.Kind().String()
}

// withoutPrefix drops the prefix of the protobuf module's errors, whose spacing differs between builds on purpose.
func withoutPrefix(err error) error {
	if err == nil {
		return nil
	}
	if rest, ok := strings.CutPrefix(err.Error(), "proto:"); ok {
		return errors.New(strings.TrimSpace(rest))
	}
	return err
}
