package recordkey

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/avro"
	"varve/internal/registry/jsonschema"
	"varve/internal/registry/protobuf"
	"varve/internal/registry/schema"
)

// The names of decimals in the schemas of Kafka Connect and Debezium.
const (
	connectDecimal       = "org.apache.kafka.connect.data.Decimal"
	variableScaleDecimal = "io.debezium.data.VariableScaleDecimal"
)

const (
	maxDecimalBytes = 1000 // conversion takes more than linear time
	maxOutlineNodes = 1000
)

// A form says where the JSON of a schema has numbers as strings or objects. As text, those would differ when an int
// becomes a long, and be equal when only the scale differs. An array has the form of its elements. The zero form has
// no such numbers.
type form struct {
	number func(value []byte) []byte // returns nil if value is none
	member func(name string) form
	// message is the type of a whole Protobuf payload.
	message protoreflect.MessageDescriptor
}

func (f form) of(name []byte) form {
	if f.member == nil {
		return form{}
	}
	return f.member(string(name))
}

// formOf returns the form of a payload. lossless is false if its JSON would lack a part of it.
func formOf(s schema.Schema, payload []byte, message []int) (_ form, lossless bool) {
	switch s := s.(type) {
	case *avro.Schema:
		return avroForm(s.Root()), true
	case *protobuf.Schema:
		m, err := s.Message(s.ResolveMessage(payload, message))
		if err != nil {
			return form{}, false
		}
		f := messageForm(m)
		f.message = m
		return f, hasOnlyKnownFields(m, payload, 0)
	case *jsonschema.Schema:
		if strings.Contains(s.Text(), "Decimal") {
			return outlineForm(s.Outline(schema.MaxDepth, maxOutlineNodes)), true
		}
	}
	return form{}, true
}

// decimal returns a big-endian two's complement integer, divided by 10^scale, or nil.
func decimal(unscaled []byte, scale int32) []byte {
	if len(unscaled) == 0 || len(unscaled) > maxDecimalBytes {
		return nil
	}
	return fmt.Appendf(avro.AppendDecimal(nil, unscaled, 0), "e%d", -int64(scale))
}

// decimalForm returns the form of a type of Kafka Connect whose JSON has bytes in base64, and false for other types.
func decimalForm(name string, scale int32) (form, bool) {
	switch name {
	case connectDecimal:
		return form{number: func(value []byte) []byte {
			var unscaled []byte
			if json.Unmarshal(value, &unscaled) != nil {
				return nil
			}
			return decimal(unscaled, scale)
		}}, true
	case variableScaleDecimal:
		return form{number: func(value []byte) []byte {
			var d struct {
				Scale int32
				Value []byte
			}
			if json.Unmarshal(value, &d) != nil {
				return nil
			}
			return decimal(d.Value, d.Scale)
		}}, true
	}
	return form{}, false
}

func outlineForm(o *jsonschema.Outline) form {
	if f, ok := decimalForm(o.Title, int32(o.Scale)); ok {
		return f
	}
	if o.Type == "array" && o.Element != nil {
		return outlineForm(o.Element)
	}
	return form{member: func(name string) form {
		if i := slices.IndexFunc(o.Properties, func(p *jsonschema.Outline) bool { return p.Name == name }); i >= 0 {
			return outlineForm(o.Properties[i])
		}
		return form{}
	}}
}

func avroForm(t avro.Type) form {
	switch t.Kind() {
	case "array":
		return avroForm(t.Element())
	case "union":
		for i := range 2 {
			if t.Len() == 2 && t.Branch(i).Kind() == "null" {
				return avroForm(t.Branch(1 - i))
			}
		}
	case "record":
		if short, full := t.Name(); short == "VariableScaleDecimal" && full == variableScaleDecimal {
			return form{number: avroVariableScale}
		}
		return form{member: func(name string) form {
			for i := range t.Len() {
				if field, _, typ := t.Field(i); field == name {
					return avroForm(typ)
				}
			}
			return form{}
		}}
	}
	return form{}
}

// avroVariableScale reads Debezium's struct in Avro's JSON, which has a code point for each byte.
func avroVariableScale(value []byte) []byte {
	var d struct {
		Scale int32
		Value string
	}
	if json.Unmarshal(value, &d) != nil {
		return nil
	}
	var unscaled []byte
	for _, r := range d.Value {
		unscaled = append(unscaled, byte(r))
	}
	return decimal(unscaled, d.Scale)
}

// quotedInteger is how ProtoJSON has integers of 64 bits.
var quotedInteger = form{number: func(value []byte) []byte {
	digits := value[1 : len(value)-1]
	if value[0] != '"' || !json.Valid(digits) {
		return nil
	}
	return digits
}}

func messageForm(m protoreflect.MessageDescriptor) form {
	if name := m.FullName(); name == "google.protobuf.Int64Value" || name == "google.protobuf.UInt64Value" {
		return quotedInteger
	}
	if m.ParentFile().Package() == "google.protobuf" { // their JSON does not follow their fields
		return form{}
	}
	return form{member: func(name string) form { return fieldForm(m.Fields().ByName(protoreflect.Name(name))) }}
}

func fieldForm(f protoreflect.FieldDescriptor) form {
	if f == nil {
		return form{}
	}
	if f.IsMap() {
		return form{member: func(string) form { return fieldForm(f.MapValue()) }}
	}
	switch f.Kind() {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind,
		protoreflect.Sfixed64Kind:
		return quotedInteger
	case protoreflect.MessageKind:
		return messageForm(f.Message())
	default:
		return form{}
	}
}

// hasOnlyKnownFields is false for a payload with fields that decoding drops. Keys may differ only in those.
func hasOnlyKnownFields(m protoreflect.MessageDescriptor, payload []byte, depth int) bool {
	for len(payload) > 0 {
		number, wireType, size := protowire.ConsumeField(payload)
		if size < 0 || depth > schema.MaxDepth {
			return false
		}
		f := m.Fields().ByNumber(number)
		if f == nil {
			return false
		}
		if f.Kind() == protoreflect.MessageKind && wireType == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(payload)
			nested, _ := protowire.ConsumeBytes(payload[tagSize:])
			if !hasOnlyKnownFields(f.Message(), nested, depth+1) {
				return false
			}
		}
		payload = payload[size:]
	}
	return true
}
