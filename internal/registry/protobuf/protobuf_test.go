package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"varve/internal/registry/schema"
)

const (
	proto2  = `syntax = "proto2"; package p; `
	proto3  = `syntax = "proto3"; package p; `
	edition = `edition = "2023"; package p; `
)

// source takes each dependency as its name and its text.
func source(text string, dependencies ...string) schema.Source {
	s := schema.Source{Type: schema.Protobuf, Text: text}
	for d := range slices.Chunk(dependencies, 2) {
		s.Dependencies = append(s.Dependencies, schema.Dependency{Name: d[0], Text: d[1]})
	}
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parse(t testing.TB, text string, dependencies ...string) *Schema {
	t.Helper()
	s, err := Parse(source(text, dependencies...))
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return s
}

func equal(t testing.TB, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func failsWith(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

// numbered repeats a format for 1 to n, with that number and the one before as arguments.
func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1, i)
	}
	return b.String()
}

var samples = []string{
	proto3 + `import "google/protobuf/timestamp.proto"; option java_package = "a\"\\\n\1é";
		message A { message First {} map<string, A> z = 9; message Second { First f = 1; } map<int32, E> b = 2;
			oneof o { string y = 4 [json_name = "Why"]; Second x_1_a = 3 [deprecated = true]; } optional int32 n = 5;
			google.protobuf.Timestamp at = 6; reserved 20 to max, 11; reserved "old"; message Third {} }
		enum E { option allow_alias = true; Z = 0; B = 2; NEG = -1; TWO = 2; reserved 5 to 7, 9 to max; }
		service S { rpc Get (stream A) returns (A.First) { option deprecated = true; } rpc B (A) returns (stream A); }`,
	proto2 + `message A { required double d = 1 [default = -inf]; optional bytes b = 2 [default = "\377\0"];
			message N {} repeated group G = 9 { optional float f = 1 [default = 1e30]; } message O {}
			oneof o { group H = 4 {} } optional E e = 5 [default = Y]; repeated int32 r = 6 [packed = true];
			extensions 100 to max; } enum E { X = 3; Y = 1; }
		extend A { optional group I = 101 {} optional string s = 100; } message Last {}`,
	edition + `option features.field_presence = IMPLICIT; option features.utf8_validation = NONE;
		message A { int32 a = 1 [features.field_presence = LEGACY_REQUIRED]; reserved old;
			A b = 2 [features.message_encoding = DELIMITED]; map<string, string> m = 3; }`,
	proto3 + `import "google/protobuf/descriptor.proto";
		message O { map<string, int32> m = 1; repeated O more = 2; double d = 3; }
		extend google.protobuf.MessageOptions { O o = 5000; repeated string tag = 5001; optional bool b = 5002; }
		message A { option (tag) = "x"; option (tag) = "y"; option (o).d = nan; option (b) = false; }
		message B { option (p.o) = {m {key: "b" value: 1} m {key: "a" value: 2} more {d: 1} more {}}; int32 o = 1; }`,
	proto3 + `import "google/type/date.proto"; message T {} message string {}
		message A { message T {} message google {} .p.T a = 1; T b = 2; .p.string c = 3; .google.type.Date d = 4; }`,
	`message A { optional A.B b = 1; message B { optional A a = 1; } }`,
}

func checkForms(t *testing.T, s *Schema) {
	t.Helper()
	equal(t, parse(t, s.Text()).Text(), s.Text())
	equal(t, parse(t, s.Serialized()).Normalized(), s.Normalized())
	normalized := parse(t, s.Normalized())
	equal(t, normalized.Normalized(), s.Normalized())
	if found := normalized.CanRead(s, ""); len(found) > 0 {
		t.Errorf("normalizing is incompatible: %v", found)
	}
}

func TestBothFormsGiveOneTextThatLosesNothing(t *testing.T) {
	t.Parallel()
	texts := slices.Clone(samples)
	for _, name := range []string{"descriptor", "struct", "api", "go_features"} {
		standard, err := standardImports.FindFileByPath("google/protobuf/" + name + ".proto")
		must(t, err)
		raw, err := proto.Marshal(protodesc.ToFileDescriptorProto(standard.Desc))
		must(t, err)
		texts = append(texts, parse(t, base64.StdEncoding.EncodeToString(raw)).Text())
	}
	for _, text := range texts {
		given, err := load(source(text))
		must(t, err)
		s := parse(t, text)
		equal(t, s.Serialized(), given.Serialized())
		equal(t, parse(t, given.Serialized()).Text(), s.Text())
		equal(t, parse(t, "\ufeff// note\r\n"+strings.ReplaceAll(text, "\n", "\r\n")).Text(), s.Text())
		checkForms(t, s)
		if !sameIndexes(s.file.Messages(), parse(t, s.Normalized()).file.Messages()) {
			t.Errorf("normalizing moves messages:\n%s", s.Normalized())
		}
	}
}

// Another layout would give registered schemas new ids, so the file is not to be regenerated.
func TestLayoutNeverChanges(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	for _, text := range samples {
		s := parse(t, text)
		got.WriteString("--- text\n" + s.Text() + "--- normalized\n" + s.Normalized())
	}
	want, err := os.ReadFile("testdata/layout.txt")
	must(t, err)
	equal(t, got.String(), string(want))
}

func TestMessageIndexes(t *testing.T) {
	t.Parallel()
	s := parse(t, samples[0])
	for name, want := range map[string][]int{"A": {0}, "p.A.First": {0, 0}, ".p.A.Second": {0, 2}, "A.Third": {0, 4},
		"A.ZEntry": nil, "E": nil, "google.protobuf.Timestamp": nil, "": nil} {
		if got, ok := s.MessageIndex(name); !slices.Equal(got, want) || ok != (want != nil) {
			t.Errorf("%s: %v, %v, want %v", name, got, ok, want)
		}
	}
	equal(t, s.Name(nil), "p.A")
	equal(t, s.Name([]int{0, 2}), "p.A.Second")
	equal(t, s.Name([]int{0, 1}), "p.A.Second") // counted without the map
	equal(t, s.Name([]int{1})+s.Name([]int{-1})+s.Name([]int{0, 3}), "")
}

func TestTextOfTheJavaClient(t *testing.T) {
	t.Parallel()
	const spelled = `message A { repeated .p.A.TagsEntry tags = 1;
		message TagsEntry { option map_entry = true; optional string key = 1; int32 value = 2; }`
	const short = `message A { map<string, int32> tags = 1;`
	equal(t, parse(t, proto3+spelled+"}").Text(), parse(t, proto3+short+"}").Text())

	s := parse(t, proto3+spelled+"message B {} }")
	if !strings.Contains(s.Text(), "message TagsEntry") {
		t.Errorf("B has lost its index in the text:\n%s", s.Text())
	}
	checkForms(t, s)
	equal(t, s.Normalized(), parse(t, proto3+short+"message B {} }").Normalized())

	const meta = `message A { int32 a = 1 [(confluent.field_meta) = {params: [{key: "k", value: "v"}]}]; }`
	equal(t, parse(t, proto3+meta).Text(), parse(t, proto3+`import "confluent/meta.proto";`+meta).Text())
}

func TestTrapCommonImportsAreBuiltIn(t *testing.T) {
	t.Parallel()
	text := proto3
	for _, name := range slices.AppendSeq([]string{"google/protobuf/api.proto"}, maps.Keys(declarations)) {
		text += fmt.Sprintf("import %q;", name)
	}
	checkForms(t, parse(t, text+
		`message A { google.protobuf.Api a = 1; google.type.Money m = 2; confluent.type.Decimal d = 3; }`))
}

func TestTrapSerializedWithReferences(t *testing.T) {
	t.Parallel()
	inner := parse(t, samples[3])
	middle := parse(t, proto3+`import public "a/inner.proto";`, "a/inner.proto", inner.Text())
	dependencies := []string{"a/inner.proto", inner.Serialized(), "middle.proto", middle.Serialized()}
	s := parse(t, proto3+`import "middle.proto"; message M { option (tag) = "t"; O o = 1; }`, dependencies...)
	equal(t, parse(t, s.Serialized(), dependencies...).Text(), s.Text())
	var file descriptorpb.FileDescriptorProto
	must(t, proto.Unmarshal(s.serialized, &file))
	equal(t, fmt.Sprint(file.Dependency, file.MessageType[0].Field[0].GetTypeName()), "[middle.proto].p.O")
}

func TestInvalidSchemas(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "a.proto")
	must(t, os.WriteFile(file, []byte(proto3), 0o600))
	for want, s := range map[string]schema.Source{
		"empty":             source(" \n"),
		"neither":           source("nonsense"),
		"line 2, column 13": source(proto3 + "\nmessage A { B b = 1; }"),
		"2024":              source(`edition = "2024";`),
		"add a reference":   source(fmt.Sprintf("import %q;", file)),
		"cycle":             source(`import "a";`, "a", `import "b";`, "b", `import "a";`),
		"a.proto:1":         source(`import "a.proto";`, "a.proto", "message {"),
		"same tag":          source(proto3 + "message A { int32 a = 1; int32 b = 1; }"),
	} {
		_, err := Parse(s)
		failsWith(t, err, want)
	}
}

func TestLenientTakesUndeclaredOptions(t *testing.T) {
	t.Parallel()
	s := source(proto3 + `option (x) = 1; message A { int32 a = 1 [(y.z).b = "c", json_name = "b"]; }`)
	_, err := Parse(s)
	failsWith(t, err, "unknown extension")
	s.Lenient = true
	got, err := Parse(s)
	must(t, err)
	equal(t, got.Text(), parse(t, proto3+`message A { int32 a = 1 [json_name = "b"]; }`).Text())
}

func TestSchemaLimits(t *testing.T) {
	t.Parallel()
	diamonds := []string{"a0", proto3, "b0", proto3}
	for i := range 60 {
		text := fmt.Sprintf(`import public "a%d"; import public "b%[1]d";`, i)
		diamonds = append(diamonds, fmt.Sprint("a", i+1), text, fmt.Sprint("b", i+1), text)
	}
	parse(t, fmt.Sprintf("// %s\n/* %[1]s */ option java_package = '%[1]s';", strings.Repeat("{", 1000)))
	long := strings.Repeat("n", 400)
	for name, s := range map[string]schema.Source{
		"messages": source(strings.Repeat("message A {", 5000) + strings.Repeat("}", 5000)),
		"literals": source("option (a) = " + strings.Repeat("{a:", 5000) + "1" + strings.Repeat("}", 5000) + ";"),
		"path":     source("option (a)" + strings.Repeat(".a", 5000) + " = 1;"),
		"name":     source("package " + long + "; message " + long + " {}"),
		"fields":   source(proto3 + "message A {" + numbered(maxElements+1, "bool f%[1]d = %[1]d;") + "}"),
		"options": source(proto3 + `import "google/protobuf/descriptor.proto";
			extend google.protobuf.FileOptions { O o = 5000; } message O { repeated O o = 5000;` +
			numbered(2000, "bool f%[1]d = %[1]d;") + "} option (o) = {" + strings.Repeat("o {}", 6000) + "};"),
		"unclosed": source("option a = " + strings.Repeat(`{a: "}\"}" /* } */ b`, 5000)),
		"value":    source("option a = /**/ {" + strings.Repeat("a: 1;", maxElements)),
		"diamonds": source(`import "a60";`, diamonds...),
		"reprinted": source("message " + long + " { extensions 1 to max; } extend " + long + " {" +
			numbered(3000, "optional bool f%[1]d = %[1]d;") + "}"),
	} {
		if _, err := Parse(s); !errors.Is(err, schema.ErrTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range samples {
		f.Add([]byte(text))
		f.Add(parse(f, text).serialized)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, text := range []string{string(data), base64.StdEncoding.EncodeToString(data)} {
			if s, err := Parse(source(text)); err == nil {
				checkForms(t, s)
			}
		}
	})
}
