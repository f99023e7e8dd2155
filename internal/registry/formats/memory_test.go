package formats

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"varve/internal/registry/schema"
)

func TestDenseSchemasAreRefusedBeforeParsing(t *testing.T) {
	t.Parallel()
	maps := "message A {" + strings.Repeat("map<bool,A>a=1;", 20_000)
	for name, source := range map[string]schema.Source{
		"maps":   {Type: schema.Protobuf, Text: maps},
		"tokens": {Type: schema.Protobuf, Text: strings.Repeat(";", schema.MaxBytes)},
		"import": {Type: schema.Protobuf, Text: `import "a";`,
			Dependencies: []schema.Dependency{{Name: "a", Text: maps}}},
		"names": {Type: schema.Protobuf,
			Text: strings.Repeat("message A{}", 30_000) + "package a . " + strings.Repeat("a", 490) + ";"},
		"options of each range": {Type: schema.Protobuf, Text: "message A { extensions " + strings.Repeat("1,", 400) +
			"2 [(o) = {a: 1;}" + strings.Repeat(", (o) = 1", 400) + "]; }"},
		"descriptor": {Type: schema.Protobuf,
			Text: base64.StdEncoding.EncodeToString([]byte(strings.Repeat("\x22\x00", 300_000)))},
		"errors with long paths": {Type: schema.JSON, Text: strings.Repeat(`{"not":`, 190) + `{"required":[` +
			strings.Repeat("1,", 50_000) + "1]" + strings.Repeat("}", 191)},
	} {
		if _, err := Parse(source); !errors.Is(err, schema.ErrTooLarge) || !strings.Contains(err.Error(), "128 MiB") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMemoryEstimates(t *testing.T) {
	t.Parallel()
	const usual = "message Order {\n  string customer_name = 1;\n  int64 created_at = 2;\n  string note = 3;\n}\n"
	largest := schema.Source{Type: schema.Protobuf, Text: strings.Repeat(usual, schema.MaxBytes/len(usual))}
	if got := PeakMemory(largest) >> 20; got < 80 || got >= 128 {
		t.Errorf("the largest usual schema: %d MiB", got)
	}
	source := schema.Source{Type: schema.JSON, Text: `{"pattern":"` + strings.Repeat("a{1000}", 30) + `"}`}
	if parsed, err := Parse(source); err != nil || ParsedMemory(source, parsed) < 1<<20 {
		t.Errorf("a large pattern: %d bytes, %v", ParsedMemory(source, parsed), err)
	}
}

func TestJSONSchemaThatOutgrowsTheLimitWhenReprinted(t *testing.T) {
	t.Parallel()
	text := `{"title":"` + strings.Repeat("\u2028", schema.MaxBytes/5) + `"}`
	if _, err := Parse(schema.Source{Type: schema.JSON, Text: text}); !errors.Is(err, schema.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}
