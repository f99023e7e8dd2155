// Package recordkey decodes the keys of records into canonical JSON, by which tables, searches and erasures compare
// them. So a key keeps its identity when its schema, the order of its fields or its whitespace changes.
//
// Tables store that JSON, and compare it with what later releases decode: its form must not change.
package recordkey

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"iter"

	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// maxBytes bounds the keys that are decoded.
const maxBytes = 1 << 20

// ErrUndecoded says that a key has a schema id, but that the schema is unknown or does not fit. It may also be binary
// data that only begins like an id.
var ErrUndecoded = errors.New("the key cannot be decoded by its schema id")

// A Key is the key of a record.
type Key struct {
	Stored []byte // nil: null. It aliases the record
	// JSON is canonical: it has no whitespace and no null members, members are sorted, and each string and number has
	// one spelling, with all its digits. It is nil for a key that is only bytes.
	JSON []byte

	// shown is the key as consumers see it, if that differs: Protobuf's JSON has an int64 as a string, and Connect's a
	// decimal in base64.
	shown   []byte
	encoded bool // by a schema
	// message is the type of a Protobuf key, and nil for others.
	message protoreflect.MessageDescriptor
}

// Plain decodes a key without a schema id: a JSON object or array, or the payload in Kafka Connect's wrapper. Other
// keys are only bytes, since the text 1.10 is not the text 1.1.
func Plain(stored []byte) Key {
	text := bytes.TrimLeft(stored, " \t\r\n")
	if len(text) == 0 || text[0] != '{' && text[0] != '[' || len(stored) > maxBytes {
		return Key{Stored: stored}
	}

	var key Key
	if payload, f, ok := unwrapConnect(text); ok {
		key = fromJSON(payload, f)
	} else {
		key.JSON, _ = canonical(text, form{})
	}
	key.Stored = stored
	return key
}

// Encoded decodes a key by the schema that its frame names. With ErrUndecoded it returns the result of Plain.
func Encoded(stored []byte, frame *serde.Frame, format schema.Type, s schema.Schema) (Key, error) {
	payload, message, err := frame.Payload(format, nil)
	if err != nil || len(stored) > maxBytes {
		return Plain(stored), ErrUndecoded
	}
	f, lossless := formOf(s, payload, message)
	text, err := s.Decode(payload, message)
	if err != nil || !lossless {
		return Plain(stored), ErrUndecoded
	}

	key := fromJSON(text, f)
	if key.JSON == nil {
		return Plain(stored), ErrUndecoded
	}
	key.Stored, key.encoded, key.message = stored, true, f.message
	return key, nil
}

// Shown is Encoded for a caller that has only the result of serde.Decoder. decoded is nil without a schema.
func Shown(stored, decoded []byte) Key {
	if decoded == nil {
		return Plain(stored)
	}
	key := fromJSON(decoded, form{})
	key.Stored, key.encoded = stored, true
	return key
}

func fromJSON(text []byte, f form) (key Key) {
	var converted bool
	key.JSON, converted = canonical(text, f)
	switch kind := jsontext.Value(text).Kind(); {
	case key.JSON == nil:
	case kind != '{' && kind != '[':
		key.shown = text
	case converted:
		key.shown, _ = canonical(text, form{})
	}
	return key
}

// Normalize returns what Names yields for the key that a user means by text. The result may alias text.
func Normalize(text []byte) []byte {
	if key := Plain(text); key.JSON != nil {
		return key.JSON
	}
	return text
}

// Names yields the normalized texts by which users find k, perhaps twice. A string needs no quotes. The null key has
// no name.
func (k Key) Names() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		names := [4][]byte{k.JSON, k.shown}
		if k.JSON == nil {
			names[2] = k.Stored
		} else if k.encoded {
			names[2] = Normalize(k.Stored)
		}
		if jsontext.Value(k.JSON).Kind() == '"' {
			text, _ := jsontext.AppendUnquote([]byte{}, k.JSON) // it is valid
			names[3] = Normalize(text)
		}

		for _, name := range names {
			if name != nil && !yield(name) {
				return
			}
		}
	}
}

// HasName reports whether k is the key that Normalize has returned.
func (k Key) HasName(normalized []byte) bool {
	for name := range k.Names() {
		if bytes.Equal(name, normalized) {
			return true
		}
	}
	return false
}
