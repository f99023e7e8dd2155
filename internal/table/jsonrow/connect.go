package jsonrow

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"slices"
	"strconv"

	"varve/internal/registry/jsonschema"
	"varve/internal/table/columns"
	"varve/internal/table/rowvalue"
)

// An Unwrapper finds the wrappers that Kafka Connect and Debezium put around JSON. The zero value is ready. Results
// are parts of the argument.
type Unwrapper struct{ scanner }

// members stores the values of an object's members by the order of names. It returns false for invalid JSON, and at
// the first other member that allow refuses.
func (u *Unwrapper) members(object []byte, names []string, values [][]byte, allow func(name []byte) bool) bool {
	if !IsObject(object) {
		return false
	}
	u.reset(object)
	for u.delimiter(); u.more('}'); {
		name := u.unquote(u.value())
		i := slices.Index(names, string(name))
		if i < 0 && !allow(name) {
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
	ok := u.members(value, []string{"schema", "payload"}, parts[:], func([]byte) bool { return false })
	if !ok || parts[0] == nil || parts[1] == nil {
		return nil, nil
	}
	return parts[0], parts[1]
}

// Debezium returns the operation and the Document of a change event without a schema. Otherwise op is nil.
func (u *Unwrapper) Debezium(value []byte) (op, after []byte) {
	if !bytes.Contains(value, []byte(`"op"`)) {
		return nil, nil
	}
	var signs rowvalue.Envelope
	var parts [4][]byte
	ok := u.members(value, []string{"op", "before", "after", "source"}, parts[:], func(name []byte) bool {
		signs.HasOthers = signs.HasOthers || !rowvalue.IsEnvelopeMember(string(name))
		return true
	})
	if !ok || len(parts[0]) != len(`"c"`) || parts[0][0] != '"' || parts[1] == nil || parts[2] == nil {
		return nil, nil
	}
	if signs.HasOthers {
		var connector [1][]byte
		u.members(parts[3], []string{"connector"}, connector[:], func([]byte) bool { return true })
		signs.HasConnector = connector[0] != nil
	}
	if !signs.IsChangeEvent() {
		return nil, nil
	}
	return parts[0][1:2], Document(parts[2])
}

// Document takes the JSON of an event's "after". It returns nil for null, and the text of a string, in which MongoDB's
// connector sends its documents.
func Document(after []byte) []byte {
	if string(after) == "null" {
		return nil
	}
	if !bytes.HasPrefix(after, []byte(`"`)) {
		return after
	}
	text, _ := jsontext.AppendUnquote([]byte{}, after) // it is valid JSON
	return text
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
