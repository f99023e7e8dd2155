package protobuf

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"varve/internal/registry/schema"
)

// Validate checks the wire format, the wire types of known fields, UTF-8 and required fields, without building the
// message. Unknown fields pass, as in every Protobuf reader.
func (s *Schema) Validate(payload []byte, message []int) error {
	m, _, err := s.choose(payload, message)
	if err != nil {
		return err
	}
	return (&validator{types: s.types}).message(m, payload, 1)
}

type validator struct {
	types    *dynamicpb.Types
	decoding bool // whether size is limited
	size     int  // the estimated bytes of the decoded message and its JSON

	hasUnknown bool // whether it has seen a field that the schema lacks
	merging    bool // whether the occurrences of a singular message count as one
}

var errRequired = errors.New("the required field is missing")

func (v *validator) message(m protoreflect.MessageDescriptor, data []byte, depth int) error {
	size := v.size
	err := v.parts(m, depth, data)
	if err != nil && depth == 1 && errors.Is(err, errRequired) { // merging allocates, and is rarely needed
		v.size, v.merging = size, true
		return v.parts(m, depth, data)
	}
	return err
}

// maxParts bounds the memory of merging. Further occurrences of a message must be complete.
const maxParts = 1000

// A split is the occurrences of a singular message, which readers merge.
type split struct {
	field    protoreflect.FieldDescriptor
	parts    [][]byte
	replaced bool // by another member of its oneof
}

// parts checks the occurrences of one message.
func (v *validator) parts(m protoreflect.MessageDescriptor, depth int, parts ...[]byte) error {
	if depth > schema.MaxDepth {
		return errDeep
	}
	if v.decoding {
		v.size += messageBytes
		for i, fields := 0, m.Fields(); i < fields.Len(); i++ { // zero values are printed too
			v.size += len(fields.Get(i).Name()) + valueSize(fields.Get(i), nil)
		}
	}
	present := map[protowire.Number]bool{}
	var splits map[protowire.Number]split // by the number of the field, or of the first in its oneof
	if v.merging {
		splits = map[protowire.Number]split{}
	}
	for _, data := range parts {
		for len(data) > 0 && v.size <= maxDecodeBytes {
			number, wire, value, n := ConsumeField(data)
			if n < 0 {
				return fmt.Errorf("%s: the payload is truncated or malformed", m.FullName())
			}
			data = data[n:]
			f := v.field(m, number)
			if f == nil {
				v.hasUnknown = true
				continue
			}
			if f.Cardinality() == protoreflect.Required {
				present[number] = true
			}
			if v.merging && postpone(splits, f, wire, value) {
				continue
			}
			if err := v.value(f, wire, value, depth); err != nil {
				return err
			}
		}
	}
	if v.merging {
		for _, number := range slices.Sorted(maps.Keys(splits)) {
			if err := v.parts(splits[number].field.Message(), depth+1, splits[number].parts...); err != nil {
				return err
			}
		}
	}
	if v.size > maxDecodeBytes {
		return errExpands
	}
	for i, required := 0, m.RequiredNumbers(); i < required.Len(); i++ {
		if !present[required.Get(i)] {
			return fmt.Errorf("%s: %w", m.Fields().ByNumber(required.Get(i)).FullName(), errRequired)
		}
	}
	return nil
}

// postpone adds a value to its field's split, and reports whether it did.
func postpone(splits map[protowire.Number]split, f protoreflect.FieldDescriptor, wire protowire.Type, data []byte,
) bool {
	key := f.Number()
	if oneof := f.ContainingOneof(); oneof != nil {
		key = oneof.Fields().Get(0).Number()
	}
	s, ok := splits[key]
	if ok && s.field.Number() != f.Number() {
		s.replaced = true
		splits[key] = s
	}
	if f.Message() == nil || f.Cardinality() == protoreflect.Repeated || wire != WireType(f.Kind()) || s.replaced ||
		len(s.parts) == maxParts {
		return false
	}
	splits[key] = split{field: f, parts: append(s.parts, data)}
	return true
}

// ConsumeField returns the first field, its value without a length or an end tag, and its size, or -1.
func ConsumeField(data []byte) (number protowire.Number, wire protowire.Type, value []byte, size int) {
	number, wire, tag := protowire.ConsumeTag(data)
	if tag < 0 || number > protowire.MaxValidNumber {
		return 0, 0, nil, -1
	}
	switch data = data[tag:]; wire {
	case protowire.BytesType:
		value, size = protowire.ConsumeBytes(data)
	case protowire.StartGroupType:
		value, size = protowire.ConsumeGroup(number, data)
	default:
		size = protowire.ConsumeFieldValue(number, wire, data)
		value = data[:max(size, 0)]
	}
	if size < 0 {
		return 0, 0, nil, -1
	}
	return number, wire, value, tag + size
}

func (v *validator) field(m protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	f := m.Fields().ByNumber(number)
	if f == nil && m.ExtensionRanges().Has(number) {
		if extension, err := v.types.FindExtensionByNumber(m.FullName(), number); err == nil {
			return extension.TypeDescriptor()
		}
	}
	return f
}

func (v *validator) value(f protoreflect.FieldDescriptor, wire protowire.Type, data []byte, depth int) error {
	if v.decoding {
		v.size += valueSize(f, data)
	}
	switch want := WireType(f.Kind()); {
	case wire == protowire.BytesType && f.IsList() && isNumeric(f):
		for len(data) > 0 {
			n := protowire.ConsumeFieldValue(f.Number(), want, data)
			if n < 0 {
				return fmt.Errorf("%s: a packed value is truncated or malformed", f.FullName())
			}
			if v.decoding {
				v.size += valueSize(f, data)
			}
			data = data[n:]
		}
	case wire != want:
		return fmt.Errorf("%s: wire type %d does not fit %s", f.FullName(), wire, describeType(f))
	case f.Message() != nil:
		return v.message(f.Message(), data, depth+1)
	case f.Kind() == protoreflect.StringKind && !utf8.Valid(data):
		return fmt.Errorf("%s: the string is not UTF-8", f.FullName())
	}
	return nil
}

// valueSize estimates the memory for the value at the start of data, with the names that JSON adds to it.
func valueSize(f protoreflect.FieldDescriptor, data []byte) int {
	size := valueBytes
	if f.IsExtension() {
		size += len(f.FullName())
	}
	if f.Enum() != nil {
		number, _ := protowire.ConsumeVarint(data)
		if known := f.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); known != nil {
			size += len(known.Name())
		}
	}
	return size
}

// WireType returns the encoding of a value that is not packed.
func WireType(kind protoreflect.Kind) protowire.Type {
	switch encoding(kind) {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind:
		return protowire.VarintType
	case protoreflect.Fixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.BytesType
	}
}
