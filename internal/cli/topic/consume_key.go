package topic

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// A keyFilter has the values of --key. A record has to have one of them.
type keyFilter []wantedKey

// newKeyFilter returns nil if there are no keys.
func newKeyFilter(texts []string) keyFilter {
	var f keyFilter
	for _, text := range texts {
		f = append(f, wantedKey{text, parseJSON([]byte(text))})
	}
	return f
}

// stored returns the keys as they would be stored without a schema.
func (f keyFilter) stored() [][]byte {
	var keys [][]byte
	for _, k := range f {
		keys = append(keys, []byte(k.text))
	}
	return keys
}

func (f keyFilter) isJSON() bool { return slices.ContainsFunc(f, wantedKey.isJSON) }

func (f keyFilter) matches(stored, decoded []byte) bool {
	return slices.ContainsFunc(f, func(k wantedKey) bool { return k.matches(stored, decoded) })
}

// A wantedKey is one value of --key.
type wantedKey struct {
	text   string
	parsed any // nil: text is no JSON
}

// isJSON reports whether the key is written as only decoded keys usually are.
func (k wantedKey) isJSON() bool { return k.parsed != nil && strings.ContainsAny(k.text, `{["`) }

// matches compares a key as it is stored, and as JSON in any order of fields. decoded may be nil.
func (k wantedKey) matches(stored, decoded []byte) bool {
	if equal := stored != nil && string(stored) == k.text; equal || decoded == nil {
		return equal
	}
	key := parseJSON(decoded)
	return key == k.text || key != nil && reflect.DeepEqual(key, k.parsed)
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
