package formats

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/schema"
)

func TestEachFormatHasTheSameLimits(t *testing.T) {
	t.Parallel()
	padding := strings.Repeat(" ", schema.MaxBytes)
	for typ, text := range map[schema.Type]string{
		schema.Avro: `"int"`, schema.Protobuf: `syntax = "proto3"; message M {}`, schema.JSON: `{}`,
	} {
		if _, err := Parse(schema.Source{Type: typ, Text: text}); err != nil {
			t.Errorf("%s: %v", typ, err)
		}
		if parsed, err := Parse(schema.Source{Type: typ, Text: "{"}); parsed != nil || err == nil {
			t.Errorf("invalid %s: %v, %v", typ, parsed, err)
		}
		for i, source := range []schema.Source{
			{Type: typ, Text: text + padding},
			{Type: typ, Text: text, Dependencies: make([]schema.Dependency, schema.MaxReferences+1)},
			{Type: typ, Text: text, Dependencies: slices.Repeat([]schema.Dependency{{Text: padding}}, 8)},
		} {
			if _, err := Parse(source); !errors.Is(err, schema.ErrTooLarge) {
				t.Errorf("%s, limit %d: %v", typ, i, err)
			}
		}
	}
	if _, err := Parse(schema.Source{Type: "XML"}); err == nil {
		t.Error("an unknown type was accepted")
	}
}
