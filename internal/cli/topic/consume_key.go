package topic

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
)

// A keyFilter is the value of --key.
type keyFilter struct {
	text   string
	parsed any // nil: text is no JSON
}

func newKeyFilter(text string) *keyFilter { return &keyFilter{text, parseJSON([]byte(text))} }

// isJSON reports whether the key is written as only decoded keys usually are.
func (f *keyFilter) isJSON() bool { return f.parsed != nil && strings.ContainsAny(f.text, `{["`) }

// matches compares a key as it is stored, and as JSON in any order of fields. decoded may be nil.
func (f *keyFilter) matches(stored, decoded []byte) bool {
	if equal := stored != nil && string(stored) == f.text; equal || decoded == nil {
		return equal
	}
	key := parseJSON(decoded)
	return key == f.text || key != nil && reflect.DeepEqual(key, f.parsed)
}

// parseJSON returns nil for invalid JSON, and keeps all digits of numbers.
func parseJSON(text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if !json.Valid(text) || decoder.Decode(&value) != nil {
		return nil
	}
	return value
}
