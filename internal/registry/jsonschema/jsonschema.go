// Package jsonschema is the registry's JSON Schema format, drafts 4 to 2020-12.
//
// A library checks schemas and resolves their references. Payloads are validated here, because the library's
// validator cannot be stopped, and a small schema can make it take exponential time and memory.
package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"varve/internal/registry/schema"
)

// Schema implements schema.Schema.
type Schema struct {
	text, normalized, title string
	root                    *node
	steps, patternWeight    int
}

var _ schema.Schema = (*Schema)(nil)

// Parse reads a schema. Its references resolve only to src.Dependencies and to the drafts' built-in metaschemas.
// With src.Lenient, keywords with invalid values are ignored.
func Parse(src schema.Source) (*Schema, error) {
	if err := checkMemory(src); err != nil {
		return nil, err
	}
	text := strings.TrimPrefix(src.Text, "\ufeff")
	document, err := parseJSON([]byte(text))
	if err != nil {
		return nil, err
	}
	s := &Schema{text: reprint(text), normalized: marshal(document)}
	if len(s.text) > schema.MaxBytes && !src.Lenient { // it could be stored, but not parsed again
		return nil, fmt.Errorf("%w: the reprinted schema has more than %d bytes", schema.ErrTooLarge, schema.MaxBytes)
	}
	if object, ok := document.(map[string]any); ok {
		s.title, _ = object["title"].(string)
	}
	if err := s.compile(document, src); err != nil {
		return nil, err
	}
	return s, nil
}

// Text returns the schema without whitespace and needless escapes.
func (s *Schema) Text() string { return s.text }

// Normalized returns Text with sorted keys.
func (s *Schema) Normalized() string { return s.normalized }

// Name returns the title.
func (s *Schema) Name([]int) string { return s.title }

// Validate returns one reason why a payload does not fit, with the path of the value.
func (s *Schema) Validate(payload []byte, _ []int) error {
	value, err := parseJSON(payload)
	if err != nil {
		return err
	}
	if countProperties(value) != countColons(payload) { // only the last value would be checked
		return errors.New("an object has a duplicate property name")
	}

	// Each byte may meet each subschema, so only exponential work runs out before maxProductSteps.
	steps := baseValidationSteps + validationStepsPerByte*len(payload) +
		min((s.steps+s.patternWeight/bytesPerStep)*len(payload), maxProductSteps)
	v := validator{budget: &budget{steps: steps, backtracks: true}}
	failure := v.validate(s.root, value, nil)
	if v.exhausted() {
		return fmt.Errorf("%w: validation takes too many steps; simplify the schema's combinators and patterns",
			schema.ErrTooLarge)
	}
	if failure != nil {
		return failure
	}
	if v.guesses > 0 {
		return fmt.Errorf("the pattern %.200q cannot be checked: use ECMAScript's syntax, and at most %d bytes",
			v.unsupported, maxBacktrackingBytes)
	}
	return nil
}

// Decode returns the payload without whitespace. Like Confluent's deserializer, it does not validate.
func (s *Schema) Decode(payload []byte, _ []int) ([]byte, error) {
	if err := checkText(payload); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := json.Compact(&out, payload); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	return out.Bytes(), nil
}

// Encode validates JSON, and returns it without whitespace.
func (s *Schema) Encode(text []byte, _ []int) ([]byte, error) {
	if err := s.Validate(text, nil); err != nil {
		return nil, err
	}
	return s.Decode(text, nil)
}
