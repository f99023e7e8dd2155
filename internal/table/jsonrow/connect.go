package jsonrow

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"varve/internal/registry/jsonschema"
	"varve/internal/table/columns"
	"varve/internal/table/rowvalue"
)

// An Unwrapper finds the wrappers that Kafka Connect and Debezium put around JSON. The zero value is ready. Results
// are parts of the argument.
type Unwrapper struct{ scanner }

// members stores the values of an object's members by the order of names. It returns false for invalid JSON, and
// unless others are allowed, at the first other member.
func (u *Unwrapper) members(object []byte, others bool, names []string, values [][]byte) bool {
	if !IsObject(object) {
		return false
	}
	u.reset(object)
	for u.delimiter(); u.more('}'); {
		i := slices.Index(names, string(u.unquote(u.value())))
		if i < 0 && !others {
			return false
		}
		if n := int64(len(u.value())); i >= 0 {
			values[i] = u.payload[u.decoder.InputOffset()-n:][:n]
		}
	}
	return u.err == nil && int(u.decoder.InputOffset()) == len(u.payload)
}

// Connect returns the parts of what JsonConverter writes with schemas.enable=true, and else nil.
func (u *Unwrapper) Connect(value []byte) (schema, payload []byte) {
	var parts [2][]byte
	if !u.members(value, false, []string{"schema", "payload"}, parts[:]) || parts[0] == nil || parts[1] == nil {
		return nil, nil
	}
	return parts[0], parts[1]
}

// Debezium returns the operation and the new row of a change event without a schema, and else nil.
func (u *Unwrapper) Debezium(value []byte) (op, after []byte) {
	var parts [3][]byte
	if !bytes.Contains(value, []byte(`"op"`)) || !u.members(value, true, []string{"op", "before", "after"}, parts[:]) ||
		len(parts[0]) != len(`"c"`) || parts[1] == nil || parts[2] == nil {
		return nil, nil
	}
	return parts[0][1:2], parts[2]
}

// A connectSchema is a schema as JsonConverter writes it.
type connectSchema struct {
	Type, Name, Field   string
	Parameters          map[string]string
	Fields              []connectSchema
	Items, Keys, Values *connectSchema
}

var connectTypes = map[string]string{"boolean": "boolean", "int8": "integer", "int16": "integer", "int32": "integer",
	"int64": "integer", "float": "number", "double": "number", "string": "string", "bytes": "string"}

// NewConnect returns the decoder of a schema from Unwrapper.Connect, or nil if it is none.
func NewConnect(schema []byte) columns.Decoder {
	var s connectSchema
	if json.Unmarshal(schema, &s) != nil {
		return nil
	}
	if o := s.outline(new(rowvalue.FieldCount), 1); o.Type != "" {
		return newDecoder("", o)
	}
	return nil
}

func (s *connectSchema) outline(fields *rowvalue.FieldCount, depth int) *jsonschema.Outline {
	o := &jsonschema.Outline{Name: s.Field, Type: connectTypes[s.Type]}
	o.Title, o.ConnectType = s.Name, s.Type
	o.Scale, _ = strconv.Atoi(s.Parameters["scale"])
	o.Precision, _ = strconv.Atoi(s.Parameters["connect.decimal.precision"])
	switch {
	case o.Type != "" || s.Name == rowvalue.VariableScaleDecimal || !fields.Reserve(max(len(s.Fields), 2), depth+1):
	case s.Type == "struct":
		seen := map[string]bool{}
		for _, f := range s.Fields {
			if !seen[f.Field] {
				seen[f.Field], o.Type, o.Properties = true, "object", append(o.Properties, f.outline(fields, depth+1))
			}
		}
	case s.Type == "array" && s.Items != nil:
		o.Type, o.Element = "array", s.Items.outline(fields, depth+1)
	case s.Type == "map" && s.Values != nil && s.Keys != nil && s.Keys.Type == "string":
		o.Type, o.Element = "object", s.Values.outline(fields, depth+1)
	}
	return o
}
