package recordkey

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"slices"
	"strconv"
)

// A connectSchema is a schema as Kafka Connect's JsonConverter writes it.
type connectSchema struct {
	Name, Field string
	Parameters  struct{ Scale string }
	Fields      []connectSchema
	Items       *connectSchema
}

var connectTypes = []string{"boolean", "int8", "int16", "int32", "int64", "float", "double", "string", "bytes", "array",
	"map", "struct"}

// unwrapConnect returns the payload of what JsonConverter writes with schemas.enable=true. It aliases text.
func unwrapConnect(text []byte) (payload []byte, _ form, ok bool) {
	var declared []byte
	valid := eachMember(text, func(name, value []byte) bool {
		switch string(name) {
		case "schema":
			declared = value
		case "payload":
			payload = value
		default:
			return false
		}
		return true
	})
	if !valid || payload == nil || string(declared) != "null" && !isConnectSchema(declared) {
		return nil, form{}, false
	}

	var s connectSchema
	if !bytes.Contains(declared, []byte("Decimal")) || json.Unmarshal(declared, &s) != nil {
		return payload, form{}, true
	}
	return payload, s.form(), true
}

// isConnectSchema tells a wrapper from a key whose own fields have those names.
func isConnectSchema(text []byte) (typed bool) {
	eachMember(text, func(name, value []byte) bool {
		if string(name) == "type" && jsontext.Value(value).Kind() == '"' {
			typed = slices.Contains(connectTypes, string(value[1:len(value)-1]))
		}
		return !typed
	})
	return typed
}

// eachMember returns false unless text is a valid object, and visit accepts all its members. Values alias text.
func eachMember(text []byte, visit func(name, value []byte) bool) bool {
	in := newScanner(text)
	defer in.release()
	if token, err := in.ReadToken(); err != nil || token.Kind() != '{' {
		return false
	}

	for in.PeekKind() != '}' {
		name, err := in.name()
		if err != nil {
			return false
		}
		name = append(make([]byte, 0, 16), name...) // the next read may overwrite it
		value, err := in.ReadValue()
		if end := int(in.InputOffset()); err != nil || !visit(name, text[end-len(value):end]) {
			return false
		}
	}
	_, err := in.ReadToken()
	return err == nil && in.atEnd()
}

func (s *connectSchema) form() form {
	scale, _ := strconv.ParseInt(s.Parameters.Scale, 10, 32) // only a Decimal has one
	if f, ok := decimalForm(s.Name, int32(scale)); ok {
		return f
	}
	if s.Items != nil {
		return s.Items.form()
	}
	return form{member: func(name string) form {
		if i := slices.IndexFunc(s.Fields, func(f connectSchema) bool { return f.Field == name }); i >= 0 {
			return s.Fields[i].form()
		}
		return form{}
	}}
}
