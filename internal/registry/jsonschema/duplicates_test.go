package jsonschema

import (
	"testing"

	"varve/internal/registry/schema"
)

func TestDuplicatePropertyCannotHideAnInvalidValue(t *testing.T) {
	t.Parallel()
	s, err := Parse(schema.Source{Text: `{"items":{"$ref":"#"},"properties":{"n":{"type":"integer"}}}`})
	if err != nil {
		t.Fatal(err)
	}
	for payload, valid := range map[string]bool{
		`{"n":"text","n":1}`:            false,
		`[{"n":"text","\u006e":1}]`:     false,
		`[{"n":1},{"n":1,"m":{"n":1}}]`: true,
		`{":":"\":","\\":":"}`:          true,
	} {
		if err := s.Validate([]byte(payload), nil); (err == nil) != valid {
			t.Errorf("%s: %v", payload, err)
		}
	}
}
